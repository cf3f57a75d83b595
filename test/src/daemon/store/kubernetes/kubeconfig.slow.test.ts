// The connection of the store with each form of a kubeconfig. test/k8s/ runs the same suite with kubectl.
// @module-tag openssl
import { text } from 'node:stream/consumers'
import { systemClock } from '../../../../../src/base/clock.ts'
import { inOneLine } from '../../../../../src/base/errors.ts'
import { kubernetesOptions } from '../../../../../src/config/kubernetes-options.ts'
import { HttpConnection } from '../../../../../src/daemon/store/kubernetes/connection.ts'
import { connectionError } from '../../../../../src/daemon/store/kubernetes/failure.ts'
import { kubeconfigCompliance } from '../../../../compliance/kubeconfig.ts'
import { flagValues } from '../../../../support/commands/operator-input.ts'

kubeconfigCompliance(async (kubeconfig, server) => {
  const flags = { 'kubeconfig-file': [kubeconfig], ...(server ? { 'kube-api-url': [server] } : {}) }
  try {
    const connection = new HttpConnection(kubernetesOptions(flagValues(flags)), systemClock())
    return await text((await connection.send({ path: '/echo' }, new AbortController().signal)).body)
  } catch (error) {
    throw new Error(inOneLine(connectionError('server', error)))
  }
})
