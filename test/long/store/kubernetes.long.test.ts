// The model of an API server keeps the contract that test/k8s/store.test.ts checks of kube-apiserver. The scenarios with
// daemons run there.
import { kubernetesContract } from '../../compliance/kubernetes-api.ts'
import { modelServer, serverUnderTest } from '../../support/kubernetes/api-server.ts'

kubernetesContract(serverUnderTest(modelServer))
