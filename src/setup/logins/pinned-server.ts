// The first contact of `join` with a server. No secret is sent here: the client certificate is public, and its
// signature holds for one handshake only.

import { X509Certificate } from 'node:crypto'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { isIP } from 'node:net'
import { connect, type DetailedPeerCertificate } from 'node:tls'
import { parseIpAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { Command, FIRST_HOST, placeholder, prefixed, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { formatMinute, sanitize } from '../../base/text.ts'
import { tlsTrust } from '../../daemon/store/tls-trust.ts'
import { carriesAddress } from '../../host/interface.ts'
import { type RouteInfo, showJson } from '../../host/ip.ts'
import { isHidden } from '../../model/status/hub.ts'
import { PUBLISH_STORE_ADDRESS, STORE_STATUS } from '../../model/status/setup-remedies.ts'
import { PRINT_JOIN_COMMAND } from '../changes/common-steps.ts'
import { refuseInterrupted } from '../etcd/client.ts'
import type { ClientIdentity } from '../etcd/client-identity.ts'
import { type AdmissionToken, type JoinToken, pinOf } from './token.ts'

export interface PinnedServer {
  readonly caPem: string
  /** The server's wall clock in milliseconds, to a second; `null` if its response has no date. */
  readonly wallMs: number | null
}

/** Milliseconds for both connections together. */
const CONTACT_MS = 10_000
/** Certificates of a chain that are searched; a root is its own issuer, so the chain has no end. */
const MAX_CHAIN = 8

const CHECK_ADDRESS = steps('Check the address.', PRINT_JOIN_COMMAND)

export class TokenEndedError extends FlanneletteError {
  constructor(server: string, token: JoinToken) {
    const remedy = steps(
      !('signature' in token) && 'If the first host still runs such a version, upgrade its network to 0.12.0 first.',
      step('Get a new token. The removal of a host also ends the tokens.', sh`flannelette token`, FIRST_HOST),
      step(
        'For an invited host, get a new invitation instead.',
        sh`flannelette invite ${placeholder('NAME')}`,
        FIRST_HOST,
      ),
    )
    const message =
      'signature' in token
        ? `the store at ${server} no longer accepts the token: ${whyEnded(token)}`
        : 'the token comes from flannelette 0.11.0 or older, and no longer admits hosts'
    super('store-refused', message, { remedy })
  }
}

function whyEnded(token: AdmissionToken): string {
  if (token.expiresAtMs === null) return 'it was replaced or withdrawn'
  const end = formatMinute(token.expiresAtMs)
  return hasExpired(token) ? `it has expired at ${end}` : `it was replaced or withdrawn, or has expired at ${end}`
}

function hasExpired(token: AdmissionToken): boolean {
  return token.expiresAtMs !== null && token.expiresAtMs <= Date.now()
}

const CERTIFICATE_ALERT = /alert (bad certificate|unknown ca|certificate expired)/
/** A member checks the client's certificate after the handshake. */
const CLOSED = ['ECONNRESET', 'EPIPE']

/**
 * Takes the CA with that pin from the server's chain. Anyone can send that CA, so a second connection verifies the server with it.
 * @throws TokenEndedError; FlanneletteError `store-unreadable`, `store-refused`, `interrupted`
 */
export async function contactPinned(
  endpoint: string,
  token: AdmissionToken,
  { certPem: cert, keyPem: key }: ClientIdentity,
  signal?: AbortSignal,
): Promise<PinnedServer> {
  const url = new URL(endpoint)
  const target = { host: url.hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(url.port || 443), cert, key }
  const timeout = AbortSignal.timeout(CONTACT_MS)
  const limit = signal === undefined ? timeout : AbortSignal.any([signal, timeout])
  const failed = async (cause: unknown): Promise<never> => {
    refuseInterrupted(signal)
    const code = timeout.aborted ? 'ETIMEDOUT' : codeOf(cause)
    throw contactError(url.host, { ...target, source: await readSourceAddress(target.host) }, code, cause)
  }
  const chain = await readChain(target, limit).catch((cause: unknown) => {
    // In TLS 1.2 this alert ends the handshake before the chain can be read.
    if (!CERTIFICATE_ALERT.test(String(cause))) return failed(cause)
    throw hasExpired(token) ? new TokenEndedError(url.host, token) : unknownToken(url.host)
  })
  const ca = chain.find((certificate) => pinOf(certificate) === token.pin)
  if (ca === undefined) throw otherCa(url.host)
  const caPem = new X509Certificate(ca).toString()
  const wallMs = await readDate(target, caPem, limit).catch((cause: unknown) => {
    if (!CERTIFICATE_ALERT.test(String(cause)) && !CLOSED.includes(codeOf(cause))) return failed(cause)
    throw new TokenEndedError(url.host, token)
  })
  return { caPem, wallMs }
}

/** Resolves with the address from which this host connects to an IPv4 host; `null` without a route. */
async function readSourceAddress(host: string): Promise<string | null> {
  const route = async () => showJson<RouteInfo>('ip', ['route', 'get', (await lookup(host, 4)).address])
  return (await route().catch(() => []))[0]?.prefsrc ?? null
}

interface Target {
  readonly host: string
  readonly port: number
  readonly cert: string
  readonly key: string
}

/** Returns the certificates that the server sends, unverified. */
async function readChain(target: Target, signal: AbortSignal): Promise<Buffer[]> {
  const socket = connect({
    ...target,
    servername: isIP(target.host) === 0 ? target.host : '',
    rejectUnauthorized: false,
  })
  socket.on('error', () => {}) // an error after the handshake does not change the chain
  try {
    await once(socket, 'secureConnect', { signal })
    const chain: Buffer[] = []
    let next: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true)
    for (; next?.raw !== undefined && chain.length < MAX_CHAIN; next = next.issuerCertificate) chain.push(next.raw)
    return chain
  } finally {
    socket.destroy()
  }
}

/** Returns the `Date` header (RFC 9110, 6.6.1) of etcd's `/version`. */
async function readDate(target: Target, caPem: string, signal: AbortSignal): Promise<number | null> {
  // Explicit, because NODE_TLS_REJECT_UNAUTHORIZED changes the default.
  const trust = { ...tlsTrust(target.host, caPem), rejectUnauthorized: true }
  const request = get({ ...target, ...trust, path: '/version', agent: false })
  request.on('error', () => {}) // destroying the request reports one
  try {
    const [response] = (await once(request, 'response', { signal })) as [IncomingMessage]
    response.on('error', () => {})
    return Date.parse(response.headers.date ?? '') || null
  } finally {
    request.destroy()
  }
}

function otherCa(server: string): FlanneletteError {
  const message = `the server at ${server} does not have the CA that the token pins, so no secret was sent`
  const remedy = steps('That server belongs to another network, or the network was created again.', CHECK_ADDRESS)
  return new FlanneletteError('store-refused', message, { remedy })
}

/** The alert of TLS 1.2 does not say why. */
function unknownToken(server: string): FlanneletteError {
  const message = `the server at ${server} does not accept the token, so no secret was sent`
  const causes = 'The token has ended, is older than a restore of the store, or belongs to another network.'
  return new UnknownTokenError('store-refused', message, { remedy: steps(causes, CHECK_ADDRESS) })
}

export class UnknownTokenError extends FlanneletteError {}

function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? ''
}

/** The guests of Vagrant, for example, all have 10.0.2.15. */
function isAddressOfThisHost(host: string): boolean {
  const address = parseIpAddress(host)
  return address !== null && !/^(127\.|::1$)/.test(host) && carriesAddress(address)
}

/** The first host knows only its nodes, so its doctor cannot name the rule for a host that has yet to join. */
function openPortSteps(source: string | null, port: number): Remedy {
  const from = source ?? placeholder('ADDRESS')
  const number = String(port)
  const richRule = `rule family=ipv4 source address=${source ?? 'ADDRESS'} port port=${port} protocol=tcp accept`
  const addRichRule = new Command(sh`firewall-cmd --add-rich-rule ${richRule}`.line, source === null)
  return steps(
    `Check that the firewalls of the first host admit TCP port ${port} from this host. Behind NAT, use the router's address.`,
    step('With ufw, add this rule.', sh`ufw allow from ${from} to any port ${number} proto tcp`, FIRST_HOST),
    step('With firewalld, add this rule.', addRichRule, FIRST_HOST),
    step(
      'With iptables, add this rule.',
      sh`iptables -I INPUT -s ${from} -p tcp --dport ${number} -j ACCEPT`,
      FIRST_HOST,
    ),
    step('After this host has joined, print the other rules that it needs.', sh`flannelette doctor`, FIRST_HOST),
  )
}

export function contactError(
  server: string,
  { host, port, source = null }: Pick<Target, 'host' | 'port'> & { readonly source?: string | null },
  code: string,
  cause: unknown,
): FlanneletteError {
  const unreachable = (why: string, remedy: Remedy) =>
    new FlanneletteError('store-unreadable', `cannot reach the store at ${server}: ${why}`, { remedy, cause })
  const noContact = steps(
    openPortSteps(source, port),
    !isHidden(host) &&
      step(
        'If this host is behind the same router as the first host, that router may not forward its public address from the inside. In that case, join with the LAN address of the first host, which this command lists.',
        sh`ip -4 -brief address`,
        FIRST_HOST,
      ),
    step(
      'If the first host has moved, look up its new address and join with that address.',
      sh`flannelette token`,
      FIRST_HOST,
    ),
    prefixed('If that address is wrong, ', PUBLISH_STORE_ADDRESS),
  )
  const reason = sanitize((cause as { reason?: string }).reason ?? (cause as Error).message, 400)
  if (code === 'ECONNREFUSED' && isAddressOfThisHost(host)) {
    const remedy = step(
      'If the first host has the same address, it publishes the wrong one. Choose its interface that leads to this host.',
      sh`flannelette init --iface ${placeholder('NAME')}`,
      FIRST_HOST,
    )
    return unreachable(`${host} is an address of this host`, remedy)
  }
  if (code === 'ECONNREFUSED') {
    return unreachable(
      'the port is closed',
      steps(step('Check that the store is running.', STORE_STATUS, FIRST_HOST), noContact),
    )
  }
  if (code === 'ETIMEDOUT') return unreachable(`no answer within ${CONTACT_MS / 1000} s`, noContact)
  if (code === 'EHOSTUNREACH' || code === 'ENETUNREACH') return unreachable('no route to it', noContact)
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return unreachable('its name cannot be resolved', CHECK_ADDRESS)
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const message = `the first host does not publish this address, so the certificate of its store is not valid for ${server}: ${reason}`
    const publish = sh`flannelette init --public-ip ${isIP(host) === 4 ? host : placeholder('ADDRESS')}`
    const remedy = steps(
      'Join with a name or an address that the certificate lists.',
      step('If the first host is behind NAT, publish its public address first.', publish, FIRST_HOST),
    )
    return new FlanneletteError('store-refused', message, { remedy, cause })
  }
  if (/CERT|SIGNATURE/.test(code) && !code.startsWith('ERR_SSL_')) {
    const message = `the server at ${server} sends the CA that the token pins, but no valid certificate from that CA (${reason}), so no secret was sent`
    return new FlanneletteError('store-refused', message, { remedy: CHECK_ADDRESS, cause })
  }
  return unreachable(`no TLS connection (${code === 'EPROTO' ? 'the handshake failed' : reason})`, CHECK_ADDRESS)
}
