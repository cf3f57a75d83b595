// Which proxy leads to the API server: `proxy-url` of the kubeconfig, else that of the environment, by the rules of Go's
// net/http with the address ranges that client-go adds.
import { BlockList, isIP } from 'node:net'
import { usageError } from '../../../base/errors.ts'
import { withScheme } from '../../../config/kubernetes-options.ts'
import type { KubeCluster } from './kubeconfig.ts'

const NEVER_PROXIED = ['127.0.0.0/8', '::1']

/** Returns `null` for a direct connection. @throws FlanneletteError `usage` */
export function proxyOf(
  { server, proxyUrl }: Pick<KubeCluster, 'server' | 'proxyUrl'>,
  environment: NodeJS.ProcessEnv,
): URL | null {
  if (proxyUrl !== '') return parseProxy(proxyUrl, 'proxy-url of the kubeconfig')
  const read = (name: string) => environment[name] || environment[name.toLowerCase()] || ''
  const target = new URL(server)
  const variable = target.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY'
  const exceptions = [...NEVER_PROXIED, ...read('NO_PROXY').toLowerCase().split(',')]
  const isDirect = target.hostname === 'localhost' || exceptions.some((entry) => covers(entry.trim(), target))
  return read(variable) === '' || isDirect ? null : parseProxy(read(variable), variable)
}

export function portOfUrl({ port, protocol }: URL): string {
  return port || (protocol === 'https:' ? '443' : '80')
}

/** The message does not repeat the value, which may contain a password. */
function parseProxy(text: string, source: string): URL {
  const url = withScheme(text.trim())
  if (/^(https?|socks\w*):/.test(url) && URL.canParse(url)) return new URL(url)
  throw usageError(`${source} is not the URL of a proxy`, 'Use a URL that begins with http://, https:// or socks5://.')
}

/** An entry is `*`, a range, or an address or a domain with an optional port. `.domain` covers only the names below it. */
function covers(entry: string, target: URL): boolean {
  const host = target.hostname.replace(/^\[|\]$/g, '')
  if (entry === '*') return true
  const [, name = entry, port = portOfUrl(target)] =
    /^\[(.*)\](?::(\d+))?$/.exec(entry) ?? /^([^:]*):(\d+)$/.exec(entry) ?? []
  if (name === '' || port !== portOfUrl(target)) return false
  if (isIP(host) !== 0) return isInRange(host, name)
  const domain = name.replace(/^\*\./, '.')
  return domain.startsWith('.') ? host.endsWith(domain) : host === domain || host.endsWith(`.${domain}`)
}

/** `range` is a prefix or one address. */
function isInRange(address: string, range: string): boolean {
  const [family, bits] = isIP(address) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const)
  const [first = '', length = String(bits)] = range.split('/')
  if (isIP(first) !== isIP(address) || !/^\d+$/.test(length) || Number(length) > bits) return false
  const list = new BlockList()
  list.addSubnet(first, Number(length), family)
  return list.check(address, family)
}
