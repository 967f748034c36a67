module quorumfs.test/e2e/mountsoak

go 1.23

require quorumfs.test/e2e v0.0.0

replace quorumfs.test/e2e => ../
