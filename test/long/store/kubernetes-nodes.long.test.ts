// The Kubernetes store against the model of an API server. test/k8s/ runs the same and more against kube-apiserver.
import { describe } from 'vitest'
import { kubernetesContract } from '../../compliance/kubernetes-api.ts'
import { modelServer, serverUnderTest } from '../../support/kubernetes/api-server.ts'
import { nodeLifeScenarios } from '../../support/scenarios/kubernetes.ts'

const server = serverUnderTest(modelServer)

kubernetesContract(server)
describe('the life of a Node', () => nodeLifeScenarios(server))
