// The slow scenarios of the Kubernetes store against the model of an API server, for machines without kube-apiserver.
import { describe } from 'vitest'
import { modelServer, serverUnderTest } from '../../support/kubernetes/api-server.ts'
import { addressScenarios, outageScenarios } from '../../support/scenarios/kubernetes.ts'

const server = serverUnderTest(modelServer)

describe('addresses', () => addressScenarios(server))
describe('faults of the API server', () => outageScenarios(server))
