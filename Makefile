# One Makefile for everything. Products go to $(BUILD); `make help` lists the targets.
PREFIX ?= /usr/local
DESTDIR ?=
BUILD ?= build
CC ?= cc
GO ?= $(firstword $(wildcard /usr/lib/go-1.23/bin/go) go)
VERSION := 0.4.0

# Those of the packages too: what is tested is what is installed.
CFLAGS ?= -O2 -g -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
# Quiet unless V=1.
Q := $(if $(V),,@)
say = $(if $(V),@:,@printf '  %-5s %s\n')

WARN := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wpointer-arith -Wno-unused-parameter
ifdef SANITIZE
# Not by CFLAGS +=, which does nothing when CFLAGS comes from the command line, as it does in `make asan`.
# -Wno-error: sanitizers make gcc warn where it does not otherwise; the plain build keeps -Werror.
SANITIZE_FLAGS := -fsanitize=$(SANITIZE) -fno-omit-frame-pointer -fno-sanitize-recover=undefined -Wno-error
endif
# Assertions are for our own mistakes and stay on in release builds: no NDEBUG.
ALL_CFLAGS = -std=c11 -D_GNU_SOURCE -DQUORUMFS_VERSION='"$(VERSION)"' $(WARN) -Werror -fstack-protector-strong \
	-I. $(GENERATED) $(CFLAGS) $(SANITIZE_FLAGS) $(CPPFLAGS) -MMD -MP -pthread

PKG = $(shell pkg-config --cflags --libs $(1) 2>/dev/null)
LIBS_base := -lcrypt
LIBS_store := -llmdb -lz $(LIBS_base)
LIBS_tls := -lssl -lcrypto
LIBRAFT := -lraft
LIBS_node = $(LIBRAFT) -luv -lyaml $(LIBS_tls)
LIBS_fs := $(call PKG,fuse3)
LIBS_sidecar := -lnghttp2 -luv -ljansson -lz $(LIBS_tls)
LIBS_tools := -ljansson -lcrypto

# ---- sources: a folder's programs are named below, everything else in it is its library ----
PROGRAMS_daemon := daemon/quorumfsd.c
PROGRAMS_fs := fs/quorumfs.c
PROGRAMS_sidecar := sidecar/quorumfs-grpc.c
PROGRAMS_tools := $(wildcard tools/quorumctl.c tools/quorumfs-load.c)

SRC_base := $(wildcard base/*.c)
SRC_tls := $(wildcard tls/*.c)
SRC_store := $(wildcard store/*.c)
SRC_proto := $(wildcard proto/*.c)
SRC_etcdfile := $(wildcard etcdfile/*.c)
SRC_backup := $(wildcard backup/*.c)
SRC_client := $(wildcard client/*.c)
SRC_raft := $(wildcard raft/*.c)
SRC_net := $(wildcard net/*.c)
SRC_daemon := $(filter-out $(PROGRAMS_daemon),$(wildcard daemon/*.c))
SRC_fs := $(filter-out $(PROGRAMS_fs),$(wildcard fs/*.c))
SRC_grpc := $(wildcard grpc/*.c)
SRC_sidecar := $(filter-out $(PROGRAMS_sidecar),$(wildcard sidecar/*.c))
SRC_tools := $(filter-out $(PROGRAMS_tools),$(wildcard tools/*.c))
PROTOS := $(wildcard proto/*.proto)
PB_C := $(PROTOS:proto/%.proto=$(BUILD)/proto/%.pb-c.c)
PB_H := $(PB_C:.c=.h)

obj = $(patsubst %.c,$(BUILD)/obj/%.o,$(1))
LIB = $(BUILD)/lib$(1).a

PROGRAMS := $(patsubst %.c,$(BUILD)/%,$(notdir $(wildcard $(PROGRAMS_daemon) $(PROGRAMS_fs) $(PROGRAMS_sidecar)) $(PROGRAMS_tools)))

all: $(PROGRAMS)

help:
	@echo 'make            build quorumfsd, quorumfs, quorumfs-grpc, quorumctl into $(BUILD)/'
	@echo 'make unit       unit and property tests        make asan   the same under ASan and UBSan'
	@echo 'make tsan       those with threads, under TSan'
	@echo 'make sim        simulation (SEED=n replays)    make lint   layers, headers, formatting, spelling'
	@echo 'make fssim      simulation of the mount (SEED=n replays)'
	@echo 'make check      ./check --no-install           make soak   the full figures, hours'
	@echo 'make install    PREFIX=$(PREFIX) DESTDIR=$(DESTDIR)    make uninstall   the same backwards'
	@echo 'make deb        a package for Debian and Ubuntu     make rpm    one for distributions with rpm'
	@echo 'make dist       the sources, to build without git'

# Code generated from the schemas: only tests compare the codecs with it.
$(BUILD)/proto/%.pb-c.c $(BUILD)/proto/%.pb-c.h: proto/%.proto
	@mkdir -p $(BUILD)/proto
	$(say) PROTO $<
	$(Q)protoc-c --c_out=$(BUILD)/proto --proto_path=proto $<

$(BUILD)/obj/$(BUILD)/proto/%.o: $(BUILD)/proto/%.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(Q)$(CC) $(ALL_CFLAGS) -Wno-error -w -c $< -o $@

# Missing libraries are named at once, not by the compiler amid the build.
HEADERS := lmdb crypt raft uv openssl/ssl fuse_lowlevel nghttp2/nghttp2 jansson yaml zlib
$(BUILD)/headers.ok:
	@mkdir -p $(@D)
	@missing=$$(for h in $(HEADERS); do printf '#if !__has_include(<%s.h>)\n%s.h\n#endif\n' $$h $$h; done | \
		$(CC) $(CPPFLAGS) $(shell pkg-config --cflags fuse3 2>/dev/null) -E -P -xc -) && if [ -n "$$missing" ]; then \
		echo "make: headers of libraries are missing:" $$missing "(tools/install-packages build installs them)" >&2; exit 1; fi
	@touch $@

$(BUILD)/obj/fs/%.o: fs/%.c | $(BUILD)/headers.ok
	@mkdir -p $(@D)
	$(say) CC $<
	$(Q)$(CC) $(ALL_CFLAGS) $(shell pkg-config --cflags fuse3) -c $< -o $@

$(BUILD)/obj/%.o: %.c | $(BUILD)/headers.ok
	@mkdir -p $(@D)
	$(say) CC $<
	$(Q)$(CC) $(ALL_CFLAGS) -c $< -o $@

define library
$(call LIB,$(1)): $(2)
	@rm -f $$@ && mkdir -p $$(@D)
	$(say) AR $$@
	$(Q)$(AR) rcs $$@ $$^
endef
$(eval $(call library,base,$(call obj,$(SRC_base))))
$(eval $(call library,tls,$(call obj,$(SRC_tls))))
$(eval $(call library,store,$(call obj,$(SRC_store))))
$(eval $(call library,proto,$(call obj,$(SRC_proto))))
$(eval $(call library,etcdfile,$(call obj,$(SRC_etcdfile))))
$(eval $(call library,backup,$(call obj,$(SRC_backup))))
$(eval $(call library,client,$(call obj,$(SRC_client))))
$(eval $(call library,node,$(call obj,$(SRC_raft) $(SRC_net) $(SRC_daemon))))
$(eval $(call library,fs,$(call obj,$(SRC_fs))))
$(eval $(call library,grpc,$(call obj,$(SRC_grpc))))
$(eval $(call library,sidecar,$(call obj,$(SRC_sidecar))))
$(eval $(call library,tools,$(call obj,$(SRC_tools))))

LINK = $(CC) $(CFLAGS) $(SANITIZE_FLAGS) $(LDFLAGS) -pthread -o $@
CORE_LIBS := $(call LIB,client) $(call LIB,backup) $(call LIB,etcdfile) $(call LIB,proto) $(call LIB,store) $(call LIB,base)

$(BUILD)/quorumfsd: $(BUILD)/obj/daemon/quorumfsd.o $(call LIB,node) $(call LIB,tls) $(CORE_LIBS)
	$(say) LINK $@
	$(Q)$(LINK) $^ $(LIBS_node) $(LIBS_store)
$(BUILD)/quorumfs: $(BUILD)/obj/fs/quorumfs.o $(call LIB,fs) $(CORE_LIBS)
	$(say) LINK $@
	$(Q)$(LINK) $^ $(LIBS_fs) $(LIBS_store)
$(BUILD)/quorumfs-grpc: $(BUILD)/obj/sidecar/quorumfs-grpc.o $(call LIB,sidecar) $(call LIB,grpc) $(call LIB,tls) $(CORE_LIBS)
	$(say) LINK $@
	$(Q)$(LINK) $^ $(LIBS_sidecar) $(LIBS_store)
$(BUILD)/quorumctl: $(BUILD)/obj/tools/quorumctl.o $(call LIB,tools) $(CORE_LIBS)
	$(say) LINK $@
	$(Q)$(LINK) $^ $(LIBS_tools) $(LIBS_store)
$(BUILD)/quorumfs-load: $(BUILD)/obj/tools/quorumfs-load.o $(call LIB,tools) $(CORE_LIBS)
	$(say) LINK $@
	$(Q)$(LINK) $^ -lnghttp2 -luv $(LIBS_tools) $(LIBS_store)

# The page is part of the program (sidecar/ui.c).
$(BUILD)/obj/sidecar/ui.o: $(wildcard sidecar/ui/*)

# ---- unit tests: one program a file; a comment "wrap: f g" in it names what the linker wraps ----
UNIT := $(patsubst tests/unit/%.c,$(BUILD)/unit/%,$(wildcard tests/unit/test_*.c))
TEST_LIBS := $(call LIB,sidecar) $(call LIB,grpc) $(call LIB,fs) $(call LIB,tools) $(call LIB,node) $(call LIB,tls) $(CORE_LIBS)
libs: $(TEST_LIBS)
wraps = $(foreach f,$(shell sed -n 's/.*wrap: *\([A-Za-z0-9_ ]*\).*/\1/p' tests/unit/$(1).c),-Wl,--wrap=$(f))

$(call obj,$(wildcard tests/unit/*.c)): GENERATED := -I$(BUILD)
# Optimised less than what they call: half the time to compile them.
$(call obj,$(wildcard tests/unit/*.c)): override CFLAGS := $(patsubst -O2,-O1,$(patsubst -O1,-O0,$(CFLAGS)))
$(call obj,$(wildcard tests/unit/*.c)): | $(PB_H)
$(eval $(call library,generated,$(call obj,$(PB_C))))

$(BUILD)/obj/tests/unit/test_fs%.o: tests/unit/test_fs%.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(Q)$(CC) $(ALL_CFLAGS) $(shell pkg-config --cflags fuse3) -c $< -o $@

$(BUILD)/unit/%: $(BUILD)/obj/tests/unit/%.o $(TEST_LIBS) $(call LIB,generated)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(Q)$(LINK) $(FAST_LD) $< $(call wraps,$*) -Wl,--start-group $(TEST_LIBS) $(call LIB,generated) -Wl,--end-group -lcmocka -lprotobuf-c \
		$(LIBS_node) $(LIBS_fs) $(LIBS_sidecar) $(LIBS_tools) $(LIBS_store) -lm

# These are many programs of many objects: gold, where it is installed, links them in less than half the time.
FAST_LD := $(if $(shell command -v ld.gold 2>/dev/null),-fuse-ld=gold)

unit-build: $(UNIT)
unit: $(UNIT)
	@failed=0; for t in $(UNIT); do echo "== $$t"; $$t || failed=1; done; exit $$failed

asan:
	$(MAKE) BUILD=$(BUILD)/asan SANITIZE=address,undefined CFLAGS='-O1 -g1' unit

# The unit tests whose programs have threads, under TSan.
THREADED := disk_posix disk_watch env_uv node sidecar_grpc sidecar_watch store_kv
unit-threaded: $(THREADED:%=$(BUILD)/unit/test_%)
	@failed=0; for t in $^; do echo "== $$t"; $$t || failed=1; done; exit $$failed
tsan:
	$(MAKE) BUILD=$(BUILD)/tsan SANITIZE=thread CFLAGS='-O1 -g' unit-threaded

include $(wildcard tests/*/*.mk)

check:
	./check --no-install

soak:
	./check --no-install --soak

lint:
	tests/lint/run
# gcc's analyser on the C files in ANALYZE; each file again only when it or a header has changed. Its warning of uninitialized values
# does not follow structures that a function fills, nor that of leaks memory in a list's items: LeakSanitizer watches those.
# From gcc 13 on it takes dup2() onto a standard descriptor for a leak, and does not know that cmocka's assertions end a test.
analyze: $(ANALYZE:%.c=$(BUILD)/analyze/%.ok)
$(BUILD)/analyze/%.ok: %.c
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CFLAGS) $(shell pkg-config --cflags fuse3) -O1 -g0 -fanalyzer -fdiagnostics-path-format=none -Wno-analyzer-use-of-uninitialized-value -Wno-analyzer-malloc-leak \
		-Wno-analyzer-fd-leak $(if $(filter tests/unit/%,$<),-Wno-analyzer-fd-use-without-check) -MF $(@:.ok=.d) -MT $@ -c $< -o $(@:.ok=.o)
	@touch $@

# ---- installing ----
units := quorumfsd.service quorumfs-node.service
installed := $(addprefix bin/,$(notdir $(PROGRAMS))) $(foreach m,$(wildcard docs/man/*.[18]),share/man/man$(patsubst .%,%,$(suffix $(m)))/$(notdir $(m))) \
	$(addprefix lib/systemd/system/,$(units))
# bash-completion looks for a file by the name of the program
completed := $(addprefix share/bash-completion/completions/,quorumctl quorumfsd quorumfs-grpc quorumfs-load)
target = "$(DESTDIR)$(PREFIX)"
install: all
	install -d $(target)/bin $(target)/share/man/man1 $(target)/share/man/man8 $(target)/lib/systemd/system \
		$(target)/share/bash-completion/completions
	install -m 0755 $(PROGRAMS) $(target)/bin/
	for m in $(wildcard docs/man/*.[18]); do install -m 0644 $$m $(target)/share/man/man$${m##*.}/; done
	for u in $(units); do sed 's,/usr/local,$(PREFIX),' packaging/systemd/$$u >$(target)/lib/systemd/system/$$u; done
	install -m 0644 packaging/completion/quorumfs $(target)/share/bash-completion/completions/quorumfs
	for c in $(completed); do ln -sf quorumfs $(target)/$$c; done
# Files alone: neither configuration nor data.
uninstall:
	for f in $(installed) $(completed) share/bash-completion/completions/quorumfs; do rm -f $(target)/$$f; done

# quorumfs_VERSION_ARCH.deb and quorumfs-VERSION-1.ARCH.rpm in $(BUILD). libraft is linked in, since Debian 12 has it in its backports alone.
# In a clone the time of the commit is added to the version: apt installs a package over another one only if its version is higher.
committed = $(if $(wildcard .git),$(shell TZ=UTC git log -1 --format=+%cd --date=format-local:%Y%m%d.%H%M%S 2>/dev/null))
deb rpm: packaged
	$(Q)CC='$(CC)' packaging/$@/build $(VERSION)$(committed) $(BUILD)/deb $(BUILD)
packaged: $(addprefix tools-for-,$(filter deb rpm,$(MAKECMDGOALS)))
	@mkdir -p $(BUILD)/deb
	$(Q)$(MAKE) BUILD=$(BUILD)/deb LIBRAFT=-l:libraft.a LDFLAGS='-Wl,-z,relro,-z,now' all
tools-for-deb tools-for-rpm: tools-for-%:
	$(Q)packaging/$*/build --check
# What is committed, for machines without git.
dist:
	@git rev-parse HEAD >/dev/null 2>&1 || { echo 'make dist needs a clone made by git' >&2; exit 1; }
	@mkdir -p $(BUILD)
	$(Q)git archive --format=tar.gz --prefix=quorumfs-$(VERSION)/ -o $(BUILD)/quorumfs-$(VERSION).tar.gz HEAD
	@echo $(BUILD)/quorumfs-$(VERSION).tar.gz

clean:
	rm -rf $(BUILD)

-include $(shell find $(BUILD) -name '*.d' 2>/dev/null)
.PHONY: all analyze libs help unit unit-build asan check soak lint install uninstall deb rpm packaged tools-for-deb tools-for-rpm dist clean
.SECONDARY:
