// The network of a lab's cloud: changes by hand, what the router makes of them, and what programs in the lab are told.

import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { withManualRoute, withoutRoute } from '../../../../../src/learn/lab/cloud/manual-routes.ts'
import { routerCommands } from '../../../../../src/learn/lab/cloud/router.ts'
import { vpcRouteTo, withForwarding } from '../../../../../src/learn/lab/cloud/vpc.ts'
import { withLabEnvironment } from '../../../../../src/learn/lab/cloud-endpoints.ts'
import { refusalOf } from '../../../../support/commands/operator-input.ts'
import { plannedVpc } from '../../../../support/lab/loopback-cloud.ts'

const destination = '10.244.2.0/24'
const AWS = withForwarding(plannedVpc('aws-vpc'), 'host2', true)

describe('the router', () => {
  const routed = withManualRoute(AWS, { destination, table: 'rtb-00000002' }, 'host2')

  test('gets a route in the tables of the links that use it, and nothing else', () => {
    expect(routerCommands(AWS, routed)).toEqual([`route replace ${destination} table 101 via 192.168.56.12`])
    expect(routerCommands(routed, AWS)).toEqual([`route delete ${destination} table 101 via 192.168.56.12`])
    expect(routerCommands(routed, routed)).toEqual([])
    const gce = plannedVpc('gce')
    expect(routerCommands(gce, withManualRoute(gce, { destination }, 'host2'))).toHaveLength(2)
  })

  test('drops the packets for an instance that may not forward, or does not exist', () => {
    const dropped = [`route replace blackhole ${destination} table 101`]
    expect(routerCommands(routed, withForwarding(routed, 'host2', false))).toEqual(dropped)
    const deleted = withManualRoute(routed, { destination, table: 'rtb-00000002' }, 'deleted')
    expect(routerCommands(routed, deleted)).toEqual(dropped)
  })
})

test('the longest prefix wins, then the lowest priority', () => {
  const gce = withManualRoute(plannedVpc('gce'), { destination }, 'host2')
  const routes = [
    ...gce.routes,
    { table: 'lab', destination, target: 'host3', priority: 900 },
    { table: 'lab', destination: '10.244.2.128/25', target: 'host1', priority: 2000 },
  ]
  const targets = ['10.244.2.1', '10.244.2.200', '10.244.3.1'].map(
    (to) => vpcRouteTo({ ...gce, routes }, 'lab', to)?.target,
  )
  expect(targets).toEqual(['host3', 'host1', 'gateway'])
})

test.each([
  [() => withManualRoute(AWS, { destination: 'host2' }, 'host2'), 'CIDR'],
  [() => withManualRoute(AWS, { destination: '192.168.57.0/24' }, 'host2'), 'pod subnet'],
  [() => withManualRoute(AWS, { destination }, 'host4'), 'gateway, deleted'],
  [() => withManualRoute(AWS, { destination, table: 'main' }, 'host2'), 'rtb-00000001, rtb-00000002'],
  [() => withoutRoute(AWS, { destination }), 'flannelette lab status'],
])('an impossible change by hand is refused with a remedy (%#)', (change, remedy) => {
  expect(remedyText(refusalOf(change).remedy)).toContain(remedy)
})

test('a program in a lab with a cloud has every endpoint at the stand-in, and no key of the operator', () => {
  const environment = { AWS_SECRET_ACCESS_KEY: 'x', GOOGLE_APPLICATION_CREDENTIALS: 'x', http_proxy: 'x', PATH: 'x' }
  expect(withLabEnvironment({ backend: 'gce' }, ['true'], environment)).toEqual([
    ...'env -u AWS_SECRET_ACCESS_KEY -u GOOGLE_APPLICATION_CREDENTIALS -u http_proxy'.split(' '),
    'AWS_ENDPOINT_URL=http://192.168.56.1:8080',
    'AWS_ENDPOINT_URL_EC2=http://192.168.56.1:8080',
    'AWS_EC2_METADATA_SERVICE_ENDPOINT=http://192.168.56.1:8081',
    'CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE=http://192.168.56.1:8080/compute/v1/',
    'GCE_METADATA_HOST=192.168.56.1:8081',
    'true',
  ])
  expect(withLabEnvironment({ backend: 'vxlan' }, ['true'], environment)).toEqual(['true'])
})
