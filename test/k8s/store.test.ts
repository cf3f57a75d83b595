// The Kubernetes store against kube-apiserver.
import { describe } from 'vitest'
import { kubernetesContract } from '../compliance/kubernetes-api.ts'
import { realServerUnderTest } from '../support/kubernetes/real-server.ts'
import { addressScenarios, nodeLifeScenarios, outageScenarios } from '../support/scenarios/kubernetes.ts'

const server = realServerUnderTest()

kubernetesContract(server)
describe('the life of a Node', () => nodeLifeScenarios(server))
describe('addresses', () => addressScenarios(server))
describe('faults of the API server', () => outageScenarios(server))
