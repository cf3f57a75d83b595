// Where the stand-in for a cloud (cloud/) listens, and the environment that sends the programs of a lab to it.
import { LAB_BACKEND_ROWS } from './backends.ts'
import { type LabOptions, routedLinks } from './plan.ts'

/** The router's address on the first link. It exists only inside the lab. */
export const STAND_IN_ADDRESS = routedLinks()[0]!.router
export const STAND_IN_PORTS = { api: 8080, metadata: 8081 } as const

/** Variables that hold keys or endpoints of the operator's own clouds, or that would send the calls to a proxy. */
const OPERATOR_VARIABLE = /^(AWS_|GCE_|GOOGLE_|CLOUDSDK_|(HTTPS?|ALL)_PROXY$)/i
const ETCD_VARIABLE = /^(ETCDCTL_|(HTTPS?|GRPC)_PROXY$)/i

/** The variables of both clouds for services at these `ADDRESS:PORT`. */
export function endpointVariables(api: string, metadata: string): Record<string, string> {
  return {
    AWS_ENDPOINT_URL: `http://${api}`,
    AWS_ENDPOINT_URL_EC2: `http://${api}`,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: `http://${metadata}`,
    CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE: `http://${api}/compute/v1/`,
    GCE_METADATA_HOST: metadata,
  }
}

/** Returns the command line of a program in a lab. With a cloud or etcd, it has no key or endpoint of the operator's own. */
export function withLabEnvironment(
  { backend, etcd }: Pick<LabOptions, 'backend' | 'etcd'>,
  words: readonly string[],
  environment: NodeJS.ProcessEnv = process.env,
): string[] {
  const unset = (pattern: RegExp): string[] =>
    Object.keys(environment).flatMap((name) => (pattern.test(name) ? ['-u', name] : []))
  const command = etcd ? ['env', ...unset(ETCD_VARIABLE), ...words] : [...words]
  if (LAB_BACKEND_ROWS[backend].cloud === null) return command
  const removals = unset(OPERATOR_VARIABLE)
  const { api, metadata } = STAND_IN_PORTS
  const variables = endpointVariables(`${STAND_IN_ADDRESS}:${api}`, `${STAND_IN_ADDRESS}:${metadata}`)
  return ['env', ...removals, ...Object.entries(variables).map(([name, value]) => `${name}=${value}`), ...command]
}
