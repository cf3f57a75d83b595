// Variables that the vendors' own clients follow and ours do not. They are named and not refused, because a node whose
// instance has the permissions works in spite of them.
import type { Remedy } from '../../../base/remedy.ts'
import type { CloudBackend } from '../../../config/backend-config.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { variableOf } from './service.ts'

interface UnsupportedFeature {
  readonly variables: readonly string[]
  /** In the plural. */
  readonly feature: string
  readonly remedy: Remedy
}

const OTHER_AWS_KEYS =
  'Use EKS Pod Identity, the role of the task or of the instance, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.'

const UNSUPPORTED: Readonly<Record<CloudBackend['type'], readonly UnsupportedFeature[]>> = {
  'aws-vpc': [
    {
      variables: ['AWS_WEB_IDENTITY_TOKEN_FILE', 'AWS_ROLE_ARN'],
      feature: 'web identities and assumed roles',
      remedy: OTHER_AWS_KEYS,
    },
    {
      variables: ['AWS_PROFILE', 'AWS_DEFAULT_PROFILE', 'AWS_SHARED_CREDENTIALS_FILE', 'AWS_CONFIG_FILE'],
      feature: 'profiles',
      remedy: OTHER_AWS_KEYS,
    },
    {
      variables: ['AWS_USE_FIPS_ENDPOINT', 'AWS_USE_DUALSTACK_ENDPOINT'],
      feature: 'variants of endpoints',
      remedy: "Set AWS_ENDPOINT_URL_EC2 to the endpoint's URL.",
    },
    {
      variables: ['AWS_CA_BUNDLE'],
      feature: 'CA bundles',
      remedy: 'Set NODE_EXTRA_CA_CERTS to the path of the bundle.',
    },
  ],
  gce: [
    {
      variables: ['GOOGLE_APPLICATION_CREDENTIALS'],
      feature: 'credential files',
      remedy: "Grant the permissions to the instance's service account.",
    },
  ],
}

export function ignoredVariables(type: CloudBackend['type'], environment: NodeJS.ProcessEnv): Condition[] {
  const isSet = (name: string) => (variableOf(environment, name) ?? 'false').toLowerCase() !== 'false'
  return UNSUPPORTED[type].flatMap(({ variables, feature, remedy }) =>
    variables.filter(isSet).map((name) => condition('cloud-variable-ignored', name, { feature, remedy })),
  )
}
