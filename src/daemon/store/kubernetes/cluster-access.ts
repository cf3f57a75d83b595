// Chooses server and credentials: those of the kubeconfig, else the pod's service account. `--kube-api-url` replaces the server.
import { existsSync } from 'node:fs'
import { usageError } from '../../../base/errors.ts'
import { withPort } from '../../../base/text.ts'
import { type KubernetesOptions, withScheme } from '../../../config/kubernetes-options.ts'
import { emptyContext, type KubeContext, readKubeconfig } from './kubeconfig.ts'

const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'

/** The server of the result is a URL without a final slash. @throws FlanneletteError `usage` */
export function loadAccess({ kubeconfigFile, apiUrl, serviceAccount }: KubernetesOptions): KubeContext {
  const found = kubeconfigFile === null ? null : readKubeconfig(kubeconfigFile)
  const { cluster, user } = found === null || typeof found === 'string' ? podContext(serviceAccount) : found
  const server = withScheme(apiUrl ?? cluster.server).replace(/\/+$/, '')
  if (/^https?:\/\//.test(server) && URL.canParse(server)) return { cluster: { ...cluster, server }, user }
  if (found === null) {
    const remedy = 'give --kubeconfig-file, or run the daemon in a pod with a service account'
    throw usageError('found no API server of Kubernetes', remedy)
  }
  if (typeof found === 'string') {
    const remedy = 'give a file for which kubectl config current-context prints a name, or --kube-api-url'
    throw usageError(`--kubeconfig-file ${kubeconfigFile} ${found}, and so has no server`, remedy)
  }
  const remedy = 'give its cluster one as https://192.0.2.10:6443, or give --kube-api-url'
  throw usageError(`the current context of ${kubeconfigFile} has no server with a valid URL`, remedy)
}

/** Outside a pod nothing is set. As with client-go, the CAs of the system stand in for a missing ca.crt. */
function podContext(account: KubernetesOptions['serviceAccount']): KubeContext {
  const { cluster, user } = emptyContext()
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
  const tokenFile = account?.tokenFile ?? `${SERVICE_ACCOUNT}/token`
  const path = account?.caFile ?? `${SERVICE_ACCOUNT}/ca.crt`
  if (!existsSync(tokenFile)) return { cluster, user }
  // These ports are those of `kubectl proxy` and of a server without TLS.
  const scheme = ['80', '8080', '8001'].includes(port ?? '') ? 'http' : 'https'
  const server = host ? `${scheme}://${withPort(host, port || null)}` : ''
  return { cluster: { ...cluster, server, ca: existsSync(path) ? { path } : null }, user: { ...user, tokenFile } }
}
