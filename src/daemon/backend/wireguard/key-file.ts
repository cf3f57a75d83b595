// The key pair of this node. The file of the private key is flannel's: 44 characters of base64, readable by root only.
import { createPrivateKey, createPublicKey, randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import { writeFileAtomically, writingProblem } from '../../../base/atomic-file.ts'
import { usageError, withRemedy } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { fileProblem, readRegularFile } from '../../../base/own-file.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { pathOperand } from '../../../base/shell-command.ts'
import { parseWireguardKey, ZERO_KEY } from '../../../config/backends/wireguard.ts'

/** Both in base64. */
export interface KeyPair {
  readonly privateKey: string
  readonly publicKey: string
}

const KEY_BYTES = 32
/** What precedes an X25519 private key in PKCS #8, RFC 8410 section 7. */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex')

/** The private key is clamped as in RFC 7748 section 5, because a device reports it in that form. */
export function keyPairOf(secret: Uint8Array): KeyPair {
  const clamped = Buffer.from(secret)
  clamped[0] = clamped[0]! & 248
  clamped[KEY_BYTES - 1] = (clamped[KEY_BYTES - 1]! & 127) | 64
  const key = createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, clamped]), format: 'der', type: 'pkcs8' })
  const publicKey = createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-KEY_BYTES)
  return { privateKey: clamped.toString('base64'), publicKey: publicKey.toString('base64') }
}

export class KeyFile {
  readonly #path: string
  readonly #log: Log
  #keys: KeyPair
  #isNew: boolean

  /** Reads the file, or makes a key for `save`. @throws FlanneletteError `usage` for a file that cannot be used */
  constructor(path: string, log: Log) {
    const stored = readKey(path, log)
    const problem = stored === null ? writingProblem(path) : null
    if (problem !== null) throw unusable(path, `cannot be written: ${problem}`)
    this.#keys = keyPairOf(stored === null ? randomBytes(KEY_BYTES) : Buffer.from(stored, 'base64'))
    this.#path = path
    this.#log = log
    this.#isNew = stored === null
  }

  get keys(): KeyPair {
    return this.#keys
  }

  /** Makes a key that `save` writes in place of the stored one. */
  replace(): void {
    this.#keys = keyPairOf(randomBytes(KEY_BYTES))
    this.#isNew = true
  }

  /** Writes a new key; called once the node has a lease. @throws FlanneletteError `usage` */
  save(): void {
    if (!this.#isNew) return
    try {
      writeFileAtomically(this.#path, this.keys.privateKey, { mode: 0o400, durable: true })
    } catch (error) {
      throw unusable(this.#path, `cannot be written: ${fileProblem(error)}`)
    }
    this.#log.info('wireguard-key-created', `created the WireGuard key ${this.#path}`, {
      publicKey: this.keys.publicKey,
    })
  }
}

/** Returns `null` if the file is missing. */
function readKey(path: string, log: Log): string | null {
  let text: string
  try {
    text = readRegularFile(path, 'secret')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw unusable(path, `cannot be read: ${fileProblem(error)}`)
  }
  const key = parseWireguardKey(text.trim())
  if (key === null || key === ZERO_KEY) {
    const remedy = steps(
      step('If the file holds nothing that you need, overwrite it with a new key.', sh`wg genkey > ${path}`),
      'Or set --wireguard-key-file to a file that does not exist yet, and the daemon creates the key.',
    )
    throw usageError(`the WireGuard key file ${path} does not hold a key of 32 bytes in base64`, remedy)
  }
  if ((statSync(path).mode & 0o044) !== 0) {
    log.warn(
      'wireguard-key-exposed',
      withRemedy(
        'other users can read the WireGuard key',
        step('Restrict access to the file.', sh`chmod 400 ${pathOperand(path)}`),
      ),
    )
  }
  return key
}

function unusable(path: string, why: string) {
  return usageError(`the WireGuard key file ${path} ${why}`, 'Choose a different path with --wireguard-key-file.')
}
