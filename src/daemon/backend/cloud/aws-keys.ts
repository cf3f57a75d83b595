// Where the keys for AWS come from, in the order of AWS's own clients: the environment, the credential endpoint of a
// container (EKS Pod Identity, ECS), the role of the instance.

import { isIPv4 } from 'node:net'
import type { Clock } from '../../../base/clock.ts'
import { usageError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { fileProblem } from '../../../base/own-file.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { sanitize } from '../../../base/text.ts'
import { readTextFile } from '../../../base/text-input.ts'
import { type CloudClientOptions, unusableCredentials } from './cloud-client.ts'
import { textAt } from './documents.ts'
import type { Ec2Metadata } from './ec2-metadata.ts'
import type { IssuedCredentials } from './expiring-credentials.ts'
import { CloudService, variableOf } from './service.ts'

export interface AwsKeys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Empty for the keys of a user. */
  readonly sessionToken: string
}

export interface KeySource {
  /** Whose permissions the keys have, for operators. */
  readonly holder: string
  /** What to do about keys that EC2 refuses, besides a check of the clock. */
  readonly remedy: Remedy
  /** @throws CloudError */
  issue(): Promise<IssuedCredentials<AwsKeys>>
}

const RELATIVE_URI = 'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI'
const FULL_URI = 'AWS_CONTAINER_CREDENTIALS_FULL_URI'
const TOKEN = 'AWS_CONTAINER_AUTHORIZATION_TOKEN'
const TOKEN_FILE = 'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'

const ECS_AGENT = '169.254.170.2'
/** Hosts that get the token without TLS, beside 127.0.0.0/8: the agents of ECS and EKS, and this host. */
const PLAIN_HOSTS = [ECS_AGENT, '169.254.170.23', '[fd00:ec2::23]', 'localhost', '[::1]']

/** Makes no call. @throws FlanneletteError `usage` for wrong variables */
export function chooseKeySource(options: CloudClientOptions, metadata: Ec2Metadata): KeySource {
  const keys = keysInEnvironment(options.environment)
  if (keys !== null) {
    return {
      holder: 'the owner of AWS_ACCESS_KEY_ID',
      remedy: 'If the clock is right, restart the daemon with valid keys.',
      issue: async () => ({ value: keys, lifetimeMs: Number.POSITIVE_INFINITY }),
    }
  }
  const url = containerEndpoint(options.environment)
  if (url !== null) {
    return {
      holder: "the container's role",
      remedy: 'If the clock is right, check the role.',
      issue: () => keysOfContainer(url, options),
    }
  }
  return {
    holder: "the instance's role",
    remedy: 'If the clock is right, check the role.',
    issue: () => keysOfInstance(metadata, options.clock),
  }
}

function keysInEnvironment(environment: NodeJS.ProcessEnv): AwsKeys | null {
  const accessKeyId = variableOf(environment, 'AWS_ACCESS_KEY_ID')
  const secretAccessKey = variableOf(environment, 'AWS_SECRET_ACCESS_KEY')
  if (accessKeyId === null && secretAccessKey === null) return null
  if (accessKeyId === null || secretAccessKey === null) {
    throw usageError(
      'only one of the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set',
      "Set both variables, or unset both to use the instance's role.",
    )
  }
  return { accessKeyId, secretAccessKey, sessionToken: variableOf(environment, 'AWS_SESSION_TOKEN') ?? '' }
}

/** The errors do not repeat a value, because its path may be a secret. */
function containerEndpoint(environment: NodeJS.ProcessEnv): URL | null {
  const path = variableOf(environment, RELATIVE_URI)
  if (path !== null) {
    // Any other first character would continue the name of the host.
    if (path.startsWith('/')) return new URL(`http://${ECS_AGENT}${path}`)
    throw usageError(
      `the variable ${RELATIVE_URI} is not a path`,
      'Begin the value with a slash, or unset the variable.',
    )
  }
  const text = variableOf(environment, FULL_URI)
  if (text === null) return null
  if (URL.canParse(text) && mayGetToken(new URL(text))) return new URL(text)
  throw usageError(
    `the variable ${FULL_URI} is not an allowed URL`,
    `Use an https URL without user or password. Plain http is allowed only for 127.0.0.0/8, ${PLAIN_HOSTS.join(', ')}.`,
  )
}

function mayGetToken({ protocol, hostname, username, password }: URL): boolean {
  if (username !== '' || password !== '') return false
  if (protocol === 'https:') return true
  const isLoopback = isIPv4(hostname) && hostname.startsWith('127.')
  return protocol === 'http:' && (isLoopback || PLAIN_HOSTS.includes(hostname))
}

async function keysOfContainer(url: URL, options: CloudClientOptions): Promise<IssuedCredentials<AwsKeys>> {
  const service = new CloudService('the credential endpoint of the container', 'container', url, options)
  const token = authorizationToken(options.environment)
  const headers = { Accept: 'application/json', ...(token === null ? {} : { Authorization: token }) }
  const { status, body } = await service.exchange({ method: 'GET', url, headers })
  if (status === 429 || status >= 500) throw service.unexpected(status)
  const issued = status === 200 ? readKeyDocument(body, options.clock) : null
  if (issued !== null) return issued
  // The body is left out, because it may quote the token.
  const remedy = `Check the role of the pod's service account or of the task. Also check ${TOKEN_FILE} or ${TOKEN}.`
  throw unusableCredentials(`${service.name} gives no keys (HTTP status ${status})`, remedy)
}

/** Reads the file for each request, because the kubelet replaces the token in it. */
function authorizationToken(environment: NodeJS.ProcessEnv): string | null {
  const path = variableOf(environment, TOKEN_FILE)
  const token = path === null ? variableOf(environment, TOKEN) : readTokenFile(path)
  if (token === null || /^[\x20-\x7e]*$/.test(token)) return token
  const cause = `the token of ${path === null ? TOKEN : TOKEN_FILE} is not one line of ASCII`
  throw unusableCredentials(cause, 'Remove everything but the token.')
}

function readTokenFile(path: string): string {
  try {
    return readTextFile(path, 'secret').trim()
  } catch (error) {
    const cause = `the file of ${TOKEN_FILE} cannot be read: ${sanitize(`${path}: ${fileProblem(error)}`, 300)}`
    throw unusableCredentials(cause, 'Mount the file into the container, or correct the variable.')
  }
}

async function keysOfInstance(metadata: Ec2Metadata, clock: Clock): Promise<IssuedCredentials<AwsKeys>> {
  const document = await metadata.roleDocument()
  const issued = document === null ? null : readKeyDocument(document, clock)
  if (issued !== null) return issued
  throw unusableCredentials(
    document === null ? 'the instance has no IAM role' : "the instance's role has no keys",
    'Attach an instance profile to the instance, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.',
  )
}

/** Reads the JSON in which instances and containers get their keys; `null` if it has none. */
function readKeyDocument(text: string, clock: Clock): IssuedCredentials<AwsKeys> | null {
  const document = parseJsonObject(text)
  const value = {
    accessKeyId: textAt(document, 'AccessKeyId'),
    secretAccessKey: textAt(document, 'SecretAccessKey'),
    sessionToken: textAt(document, 'Token'),
  }
  if (value.accessKeyId === '' || value.secretAccessKey === '') return null
  // Keys that seem expired are tried: this host's clock may be wrong, and AWS extends keys during its own outages.
  return { value, lifetimeMs: Date.parse(textAt(document, 'Expiration')) - clock.wallMs() || 0 }
}
