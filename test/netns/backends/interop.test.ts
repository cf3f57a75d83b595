// Userspace and kernel VXLAN hosts in one network: some rows of the matrix that test/long tests.
import { DIRECTIONS, describeInterop } from '../../support/scenarios/interop.ts'

const [toKernel, fromKernel, , , kernelToOther] = DIRECTIONS

describeInterop({ underlay: 'veth', udpChecksum: true, directions: [fromKernel], seconds: 1 })
describeInterop({ family: 'ipv6', underlay: 'uso', udpChecksum: false, directions: [kernelToOther], seconds: 1 })
describeInterop({ underlay: 'wire', udpChecksum: true, directions: [toKernel], seconds: 1 })
