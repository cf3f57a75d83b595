// What AWS's own clients know of its regions and error codes. A test holds these tables against botocore.

/** The domains of the partitions, by the start of a region's name. */
const DOMAINS: Readonly<Record<string, string>> = {
  'cn-': 'amazonaws.com.cn',
  'eu-isoe-': 'cloud.adc-e.uk',
  'eusc-': 'amazonaws.eu',
  'us-iso-': 'c2s.ic.gov',
  'us-isob-': 'sc2s.sgov.gov',
  'us-isof-': 'csp.hci.ic.gov',
}
/** The commercial partition and GovCloud share it. */
const DEFAULT_DOMAIN = 'amazonaws.com'

export function ec2Endpoint(region: string): URL {
  const partition = Object.entries(DOMAINS).find(([start]) => region.startsWith(start))
  return new URL(`https://ec2.${region}.${partition?.[1] ?? DEFAULT_DOMAIN}`)
}

/** Codes by which a service asks for fewer calls. */
export const THROTTLING_CODES: readonly string[] = [
  'BandwidthLimitExceeded',
  'EC2ThrottledException',
  'LimitExceededException',
  'PriorRequestNotComplete',
  'ProvisionedThroughputExceededException',
  'RequestLimitExceeded',
  'RequestThrottled',
  'RequestThrottledException',
  'SlowDown',
  'ThrottledException',
  'Throttling',
  'ThrottlingException',
  'TooManyRequestsException',
  'TransactionInProgressException',
]

/** Codes of passing faults of a service, beside those with a status of 500 or more. */
export const TRANSIENT_CODES: readonly string[] = ['RequestTimeout', 'RequestTimeoutException']
