// What doctor says about the network flannelette of an engine.
import { expect, test } from 'vitest'
import { DOCKER } from '../../../../../src/host/container-engine.ts'
import { engineNetwork } from '../../../../../src/tools/doctor/checks/pods.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import { remedyWithCommands } from '../../../../support/commands/remedy-steps.ts'

const view = { status: { lease: { subnet: '10.244.1.0/24', ipv6Subnet: null } } } as Facts['view']
const network = (subnet: string, hasOwnLabel: boolean) => ({ subnets: [subnet], hasOwnLabel })
const SET_UP = 'flannelette docker-network'
const REPLACE = ['docker network rm flannelette', SET_UP]

test.each([
  ['ours', network('10.244.1.128/25', true), true, 'ok', null],
  ['pruned', null, true, 'warning', [SET_UP]],
  ['created after the hint of Compose', network('172.18.0.0/16', false), true, 'error', REPLACE],
  ['created after that hint on a host that has joined again', network('172.18.0.0/16', false), false, 'error', REPLACE],
  ['of an earlier subnet', network('10.244.7.128/25', true), true, 'error', [SET_UP]],
  ['replaced with a suitable one', network('10.244.1.128/25', false), true, 'warning', REPLACE],
  ['the choice of the operator', network('10.244.1.128/25', false), false, 'ok', null],
])('a network that is %s', (_name, found, isRecorded, severity, remedy) => {
  const findings = engineNetwork({ view, engine: { engine: DOCKER, network: found, isRecorded, containers: [] } })
  expect(findings).toMatchObject([{ severity, remedy: remedy && remedyWithCommands(...remedy) }])
})

test('a network whose unit is missing gets a warning', () => {
  const found = { engine: DOCKER, network: network('10.244.1.128/25', true), isRecorded: true, containers: [] }
  const message = expect.stringMatching(/^flannelette-docker.service is missing or disabled/)
  expect(engineNetwork({ view, engine: { ...found, lacksUnit: true } })).toMatchObject([
    { severity: 'warning', message, remedy: remedyWithCommands(SET_UP) },
  ])
})

test('an engine that has never had the network is no finding', () => {
  expect(engineNetwork({ view, engine: { engine: DOCKER, network: null, isRecorded: false, containers: [] } })).toEqual(
    [],
  )
})
