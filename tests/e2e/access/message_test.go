package access

import (
	"context"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
)

// A message is a request that can be written as protobuf and as JSON, so that one row of a table serves both.
type message []field

// The value of a field is an int, an int64, a bool, a message, a text, or a string, which stands for bytes.
type field struct {
	number protowire.Number
	name   string
	value  any
}

type text string

func (m message) proto() []byte {
	out := []byte{}
	for _, f := range m {
		number := func(v uint64) {
			out = protowire.AppendVarint(protowire.AppendTag(out, f.number, protowire.VarintType), v)
		}
		bytes := func(v []byte) {
			out = protowire.AppendBytes(protowire.AppendTag(out, f.number, protowire.BytesType), v)
		}
		switch v := f.value.(type) {
		case int:
			number(uint64(v))
		case int64:
			number(uint64(v))
		case bool:
			number(protowire.EncodeBool(v))
		case string:
			bytes([]byte(v))
		case text:
			bytes([]byte(v))
		case message:
			bytes(v.proto())
		default:
			panic(f)
		}
	}
	return out
}

// rawCodec hands bytes through.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }
func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte{}, data...)
	return nil
}

// open calls a method of any kind with one request.
func open(ctx context.Context, conn *grpc.ClientConn, method string, request message) (grpc.ClientStream, error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+method, grpc.ForceCodec(rawCodec{}))
	if err == nil {
		err = stream.SendMsg(request.proto())
	}
	return stream, err
}

func receive(stream grpc.ClientStream) (answer []byte, err error) {
	err = stream.RecvMsg(&answer)
	return answer, err
}

func (m message) json() map[string]any {
	out := map[string]any{}
	for _, f := range m {
		switch v := f.value.(type) {
		case string:
			out[f.name] = []byte(v)
		case int64:
			out[f.name] = strconv.FormatInt(v, 10)
		case message:
			out[f.name] = v.json()
			if f.name == "compare" || f.name == "success" || f.name == "failure" { // the repeated fields of Txn
				out[f.name] = []any{v.json()}
			}
		default:
			out[f.name] = v
		}
	}
	return out
}
