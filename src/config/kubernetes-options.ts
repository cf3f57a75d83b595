// Options of the Kubernetes store: flannel's flags, and the variables by which a pod learns its node.
import { usageError } from '../base/errors.ts'
import type { FlagValues, GivenValue } from './flag-values.ts'

export interface KubernetesOptions {
  /** URL of the API server without a final slash; `null`: that of the kubeconfig, else of the pod's environment. */
  readonly apiUrl: string | null
  /** `null`: the pod's service account. */
  readonly kubeconfigFile: string | null
  /** The service account of another pod. Default: that of this one. */
  readonly serviceAccount?: { readonly tokenFile: string; readonly caFile: string }
  /** What precedes the name of each annotation; ends with `/` or `-`. */
  readonly annotationPrefix: string
  readonly netConfigPath: string
  /** True if the daemon sets the node condition `NetworkUnavailable` to false. */
  readonly setsNodeCondition: boolean
  /** `NODE_NAME`, else the pod whose `spec.nodeName` it is; `null` if the environment names neither. */
  readonly node: string | { readonly namespace: string; readonly name: string } | null
}

/** @throws FlanneletteError `usage` */
export function kubernetesOptions(values: FlagValues): KubernetesOptions {
  const { NODE_NAME, POD_NAME, POD_NAMESPACE } = values.environment
  const url = values.last('kube-api-url')
  return {
    apiUrl: url === null ? null : parseApiUrl(url),
    kubeconfigFile: values.last('kubeconfig-file')?.text ?? null,
    annotationPrefix: parseAnnotationPrefix(
      values.text('kube-annotation-prefix'),
      values.source('kube-annotation-prefix'),
    ),
    netConfigPath: values.text('net-config-path'),
    setsNodeCondition: values.boolean('set-node-network-unavailable'),
    // A unit passes the host name, which the kubelet has registered in lower case.
    node: NODE_NAME?.toLowerCase() || (POD_NAME && POD_NAMESPACE ? { namespace: POD_NAMESPACE, name: POD_NAME } : null),
  }
}

/** As with kubectl, `host:port` means plain HTTP, also beside a CA. The scheme of the result is in lower case. */
export function withScheme(text: string): string {
  const scheme = /^[a-z][a-z0-9+.-]*:\/\//i
  return scheme.test(text) ? text.replace(scheme, (found) => found.toLowerCase()) : `http://${text}`
}

/** The message does not repeat the value, which may contain a password. */
function parseApiUrl({ text }: GivenValue): string {
  const whole = withScheme(text)
  const url = /^https?:\/\/[^/]/.test(whole) && URL.canParse(whole) ? new URL(whole) : null
  if (url !== null && url.username + url.password + url.search === '') return url.href.replace(/\/+$/, '')
  throw usageError('--kube-api-url is not the URL of a server', 'Use a URL such as https://192.0.2.10:6443.')
}

/** `org.com` gives `org.com/`, and `org.com/net` gives `org.com/net-`, as with flannel. */
function parseAnnotationPrefix(text: string, source: string): string {
  const withSlash = text.includes('/') ? text : `${text}/`
  const prefix = /[/-]$/.test(withSlash) ? withSlash : `${withSlash}-`
  if (/^[a-z0-9_-]+(?:\.[a-z0-9_-]+)+\/[a-z0-9_-]*$/.test(prefix)) return prefix
  const remedy = 'Use a lowercase domain, optionally followed by a name, such as example.org or example.org/net.'
  throw usageError(`${source} "${text}" is not a valid annotation prefix`, remedy)
}
