// Versions, errors and parameters of the CNI specification 1.1.0, sections 2 and 5.

export type CniEnvironment = Readonly<Record<string, string | undefined>>

/** In ascending order. Results are those of the delegate, so the plugin has no format of an older version to convert. */
export const CNI_VERSIONS: readonly string[] = ['0.1.0', '0.2.0', '0.3.0', '0.3.1', '0.4.0', '1.0.0', '1.1.0']

export const CNI_CODE = {
  incompatibleVersion: 1,
  unknownContainer: 3,
  invalidEnvironment: 4,
  ioFailure: 5,
  undecodable: 6,
  invalidConfig: 7,
  tryAgainLater: 11,
  notAvailable: 50,
  /** The code of the reference plugins for all other errors. */
  internal: 999,
} as const

export class CniError extends Error {
  readonly code: number
  /** The remedy, or the details of a delegate's error. */
  readonly details: string

  constructor(code: number, message: string, details = '') {
    super(message)
    this.code = code
    this.details = details
  }
}

export interface Attachment {
  readonly containerID: string
  readonly ifname: string
}

/** Returns the value of a variable. @throws CniError if it is unset or does not match */
export function requireVariable(environment: CniEnvironment, name: string, form = /./): string {
  const value = environment[name] ?? ''
  if (form.test(value)) return value
  throw new CniError(
    CNI_CODE.invalidEnvironment,
    value === '' ? `${name} is missing` : `${name} is invalid: ${JSON.stringify(value)}`,
  )
}

/** Both become part of a file name. @throws CniError */
export function attachmentOf(environment: CniEnvironment): Attachment {
  return {
    containerID: requireVariable(environment, 'CNI_CONTAINERID', /^[A-Za-z0-9][\w.-]*$/),
    ifname: requireVariable(environment, 'CNI_IFNAME', /^(?!\.\.?$)[^/:\s]{1,15}$/),
  }
}
