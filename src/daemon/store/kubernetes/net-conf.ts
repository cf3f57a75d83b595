// The network config of the Kubernetes store: a file, usually mounted from a ConfigMap.

import * as jsonc from 'jsonc-parser'
import { FlanneletteError } from '../../../base/errors.ts'
import { InputTooLargeError } from '../../../base/input-limits.ts'
import type { Log } from '../../../base/log.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { orNull } from '../../../base/or-null.ts'
import { fileProblem } from '../../../base/own-file.ts'
import { NotTextError } from '../../../base/text-input.ts'
import { backendNamed } from '../../../config/backend-rows.ts'
import { readNetworkConfigFile } from '../../../config/config-file.ts'
import { parseJson } from '../../../config/json-document.ts'
import { parseNetworkConfig } from '../../../config/network-config.ts'

/** Keys that divide the network into subnets, which is the work of kube-controller-manager here. */
const RANGE_KEY = /^(?:ipv6)?subnet(?:len|min|max)$/i

/** As in flannel, the zero of a key's type means that it is not set. */
function zeroOf(key: string): string {
  if (/len$/i.test(key)) return '0'
  return /^ipv6/i.test(key) ? '"::"' : '"0.0.0.0"'
}

export class NetConfFile {
  readonly #path: string
  readonly #log: Log
  /** Memoized, so that each text causes one warning. */
  readonly #effective = memoizeLast((text: string) => this.#withoutRanges(text))

  constructor(path: string, log: Log) {
    this.#path = path
    this.#log = log
  }

  /**
   * Returns the text with zero for the keys without effect.
   * @throws FlanneletteError `config-missing` (retryable), `config-invalid` past the limit or if it is not text
   */
  read(): string {
    try {
      return this.#effective(readNetworkConfigFile(this.#path))
    } catch (cause) {
      if (cause instanceof InputTooLargeError || cause instanceof NotTextError) {
        throw new FlanneletteError('config-invalid', cause.message, { remedy: cause.remedy, cause })
      }
      const remedy = 'Mount the ConfigMap with net-conf.json at that path, or set --net-config-path.'
      const message = `there is no network config at ${this.#path}: ${fileProblem(cause)}`
      throw new FlanneletteError('config-missing', message, { remedy, retryable: true, cause })
    }
  }

  /** Returns false also for a file that is missing or invalid. */
  hasBackendAlloc(): boolean {
    const config = orNull(() => parseNetworkConfig(this.read()))
    return config !== null && backendNamed(config.backendType)?.carrier === 'none'
  }

  #withoutRanges(text: string): string {
    // The decoder reports the position of an error.
    if (orNull(() => parseJson(text))?.kind !== 'object') return text
    const members = jsonc
      .parseTree(text)!
      .children!.map(({ children }) => ({ key: children![0]!.value as string, value: children![1]! }))
    const ignored = members.filter(({ key }) => RANGE_KEY.test(key))
    if (ignored.length === 0) return text
    const keys = ignored.map(({ key }) => key).join(', ')
    const remedy =
      'To change the size of the podCIDRs, set --node-cidr-mask-size of kube-controller-manager, which assigns them.'
    this.#log.warn('config-notice', `ignored ${keys} in ${this.#path}. ${remedy}`)
    return jsonc.applyEdits(
      text,
      ignored.map(({ key, value: { offset, length } }) => ({ offset, length, content: zeroOf(key) })),
    )
  }
}
