// The options of the node in the environment file of the unit. `init` and `join` keep theirs as variables in a block, so
// that FLANNELETTE_OPTS and every other line remain the operator's.

import { usageError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { hasControls } from '../../base/text.ts'
import { DEFAULT_ENVIRONMENT_FILE, flagOf, variablesOf } from '../../config/flag-table.ts'
import type { FlagValues } from '../../config/flag-values.ts'
import { type RunOptions, runOptions } from '../../config/options.ts'
import { parseUnitEnvironment } from '../../host/unit-environment.ts'
import { putBlock, readAroundBlock } from './options-block.ts'
import { type SetupRecord, setupError } from './record.ts'

/** Values of flags of `run`, by the names of the flags. */
export type NodeFlags = Readonly<Record<string, string>>

/** What the unit passes to the daemon. */
export interface UnitStart {
  readonly words: readonly string[]
  readonly variables: Readonly<Record<string, string>>
  readonly values: FlagValues
}

/** Reads the text of an environment file. @throws FlanneletteError `usage` for flags that a start would refuse */
export type ReadUnitStart = (text: string) => UnitStart

const STORE_FLAG = /^(store$|etcd-|kube-subnet-mgr$)/
const UNDERLAY_FLAG = /^(iface|public-ip$)/

export class NodeOptions {
  readonly #path: string
  readonly #read: ReadUnitStart
  /** Returns the text of the file with these lines in the block. */
  readonly #textWith: (lines: string) => string
  /** What the operator has set outside the block. */
  readonly #operator: FlagValues
  #lines: string

  constructor(read: ReadUnitStart, path = DEFAULT_ENVIRONMENT_FILE) {
    const { outside, block, textWith } = readAroundBlock(path)
    this.#path = path
    this.#read = read
    this.#textWith = textWith
    this.#operator = read(outside).values
    this.#lines = block ?? ''
  }

  /** The start with the options as they are now, saved or not. */
  get start(): UnitStart {
    return this.#read(this.#textWith(this.#lines))
  }

  get run(): RunOptions {
    return runOptions(this.start.values)
  }

  get namesUnderlay(): boolean {
    return setFlags(this.start.values).some((name) => UNDERLAY_FLAG.test(name))
  }

  /** @throws FlanneletteError `setup-failed` if the operator has configured a store */
  refuseOtherStore(): void {
    const name = setFlags(this.#operator).find((one) => STORE_FLAG.test(one))
    if (name === undefined) return
    const message = `${this.#path} already configures a store, with ${this.#operator.source(name)}`
    throw setupError(
      message,
      steps(
        `To set up a new node, remove ${this.#operator.source(name)} and the store's other options from the file.`,
        step('To keep using that store, start the service instead.', sh`systemctl start flannelette`),
      ),
    )
  }

  /** Adds or replaces options. @throws FlanneletteError `setup-failed` if the operator has set another value, `usage` */
  set(flags: NodeFlags): void {
    const variables = parseUnitEnvironment(this.#lines).variables
    for (const [name, value] of Object.entries(flags)) {
      if (hasControls(value) || value.includes("'")) {
        throw usageError(
          `the value of --${name} contains an apostrophe or a control character`,
          'Use a value without these characters.',
        )
      }
      if (!setFlags(this.#operator).includes(name)) variables.set(variablesOf(flagOf(name)!)[0]!, value)
      else if (this.#operator.text(name) !== value) {
        const message = `${this.#path} sets a different value for --${name}, with ${this.#operator.source(name)}`
        throw setupError(message, `Remove that setting from the file, or omit --${name}.`)
      }
    }
    this.#lines = linesOf(variables)
  }

  /** Removes an option of `init` or `join`. One of the operator stays. */
  unset(name: string): void {
    const { variables } = parseUnitEnvironment(this.#lines)
    variables.delete(variablesOf(flagOf(name)!)[0]!)
    this.#lines = linesOf(variables)
  }

  setDefault(name: string, value: string): void {
    if (!setFlags(this.start.values).includes(name)) this.set({ [name]: value })
  }

  /** Returns false if the file has these options already. @throws FlanneletteError `setup-failed` if systemd would miss them */
  save(record: SetupRecord): boolean {
    const { variables, problems } = parseUnitEnvironment(this.#textWith(this.#lines))
    const isMissed = [...parseUnitEnvironment(this.#lines).variables.keys()].some((name) => !variables.has(name))
    if (isMissed) {
      const lines = problems.map(({ line, message }) => `; line ${line} ${message}`).join('')
      throw setupError(
        `systemd would not read the options in ${this.#path}${lines}`,
        'Check the quotes and the encoding of the file.',
      )
    }
    return putBlock(record, this.#path, this.#lines)
  }
}

function setFlags({ settings }: FlagValues): string[] {
  return settings.filter(({ origin, values }) => origin !== 'default' && values.length > 0).map(({ flag }) => flag.name)
}

function linesOf(variables: ReadonlyMap<string, string>): string {
  return [...variables].map(([name, value]) => `${name}='${value}'\n`).join('')
}
