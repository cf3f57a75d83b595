// Keys of the backends aws-vpc and gce, and the findings about them.
import { expect, test } from 'vitest'
import { checkNetworkConfig } from '../../../../src/config/check-network-config.ts'
import { decodeBackend } from '../../../../src/config/decode-backend.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'

const IPV6 = { EnableIPv6: true, IPv6Network: 'fd00::/48' }
const config = (Backend: object, more = {}) => JSON.stringify({ Network: '10.5.0.0/16', Backend, ...more })
const backendOf = (text: string) => decodeBackend(parseNetworkConfig(text))

test.each([
  [{ Type: 'gce' }, null],
  [{ Type: 'aws-vpc' }, null],
  [{ Type: 'aws-vpc', RouteTableID: null }, null],
  [{ Type: 'aws-vpc', RouteTableID: 'rtb-1' }, ['rtb-1']],
  [{ Type: 'aws-vpc', routetableid: ['rtb-1', 'rtb-2', 'rtb-1'] }, ['rtb-1', 'rtb-2']],
])('%j has a lease without a type, no device, and the tables %j', (backend, routeTables) => {
  const cloud = { type: backend.Type, routeTables }
  expect(backendOf(config(backend))).toMatchObject({ leaseType: '', deviceName: '', underlay: 'ipv4', cloud })
})

test.each([
  [{ Type: 'aws-vpc', RouteTableID: [] }, {}, 'error Backend.RouteTableID must name a route table'],
  [{ Type: 'aws-vpc', RouteTableID: ['rtb-1', 5] }, {}, 'error Backend.RouteTableID must be a string or a list'],
  [{ Type: 'aws-vpc', RouteTableID: 'vpc-1' }, {}, 'error Backend.RouteTableID must hold IDs such as'],
  [{ Type: 'gce', RouteTableID: 'rtb-1' }, {}, 'warning Backend.RouteTableID has no effect with this backend'],
  [{ Type: 'gce' }, IPV6, 'warning EnableIPv6 gives pods IPv6 addresses, but no routes'],
  [{ Type: 'gce' }, { ...IPV6, EnableIPv4: false }, 'error EnableIPv6 without IPv4 needs another Backend'],
])('%j with %j: %s', (backend, more, finding) => {
  const { findings } = checkNetworkConfig(config(backend, more))
  expect(findings.map(({ severity, message }) => `${severity} ${message}`)).toEqual([expect.stringContaining(finding)])
})
