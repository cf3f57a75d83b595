// A hundred thousand frames of a busy host, every checksum verified by tshark.
import { labUnderTest } from '../support/lab/lab-under-test.ts'
import { BUSY_LAB, describeWireChecksums } from '../support/wire/wire-checksums.ts'

describeWireChecksums(labUnderTest({ name: 'checksums', ...BUSY_LAB }), 100_000)
