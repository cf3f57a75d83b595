// Decides what a command is about: this node, a node of flanneld, or a lab. The first rule that applies decides.
//
// 1. A flag: `--lab`, `--flanneld` or `--state-dir`.
// 2. The lab in which the command runs. On a host of that lab, this node is that host.
// 3. The node that this machine is, also if its daemon has stopped.
// 4. A lab of this machine. So a lab never answers in the place of a real node, whose hosts may have the same names.

import { type Command, Option } from 'commander'
import { shellWord } from '../base/text.ts'
import type { CliCommand } from '../command/command.ts'
import { DEFAULT_STATE_DIRECTORY } from '../config/flag-table.ts'
import type { LabContext } from '../learn/lab/lab-state.ts'
import { type Machine, THIS_MACHINE } from './this-machine.ts'

/** The flags of a command, and what it can be about without a flag. Default: only a node of flannelette. */
export interface SubjectRequest {
  readonly lab?: string | undefined
  readonly flanneld?: boolean | undefined
  readonly stateDir?: string | undefined
  readonly output?: string
  /** `preferred`: also on a host of that lab. */
  readonly wholeLab?: 'allowed' | 'preferred' | undefined
  /**
   * Scripts learn from JSON that our daemon is absent, so `allowed` holds only for text, and only if our daemon has never run here.
   * `preferred` is for a command that has no `--flanneld`.
   */
  readonly flanneldNode?: 'allowed' | 'preferred' | undefined
  /** The command uses the default files, even if the only daemon has others. */
  readonly keepsDefaultFiles?: boolean
}

interface Decision {
  /** False if a flag has decided. */
  readonly isImplied: boolean
  /** Lines for standard error. */
  readonly notices: readonly string[]
}

export interface NodeSubject extends Decision {
  readonly kind: 'node' | 'flanneld'
  /** Always flannelette's state directory, even if the node runs flanneld. */
  readonly stateDirectory: string
  /** `null` if only the default is known. */
  readonly subnetFile: string | null
  /** The lab's host on which the command runs. */
  readonly labHost: LabContext | null
}

interface LabSubject extends Decision {
  readonly kind: 'lab'
  readonly name: string
}

export type Subject = NodeSubject | LabSubject

type NodeRequest = Omit<SubjectRequest, 'lab' | 'wholeLab'> & { readonly lab?: never; readonly wholeLab?: never }
type Inform = (line: string) => void

/** Decides, and passes the notices to `inform`. @throws FlanneletteError `usage` if several daemons or labs remain */
export function chooseSubject(request: NodeRequest, inform?: Inform): Promise<NodeSubject>
export function chooseSubject(request: SubjectRequest, inform?: Inform): Promise<Subject>
export async function chooseSubject(request: SubjectRequest, inform: Inform = writeNotice): Promise<Subject> {
  const subject = await decideSubject(request, THIS_MACHINE)
  for (const notice of subject.notices) inform(notice)
  return subject
}

function writeNotice(line: string): void {
  process.stderr.write(`${line}\n`)
}

/** Asks the machine no more than the request needs. @throws FlanneletteError as {@link chooseSubject} */
export async function decideSubject(request: SubjectRequest, machine: Machine): Promise<Subject> {
  const { lab, wholeLab, flanneldNode } = request
  if (lab !== undefined) return labSubject(lab, false)
  const node = await locateNode(request, machine)
  if (request.flanneld) return { ...node, kind: 'flanneld', isImplied: false }
  if (!node.isImplied || (wholeLab === undefined && flanneldNode === undefined)) return node

  if (wholeLab === 'preferred' || (wholeLab === 'allowed' && node.labHost === null)) {
    const enclosing = await machine.enclosingLab()
    if (enclosing !== undefined) return labSubject(enclosing, true)
  }

  const daemon = await machine.daemonState(node.stateDirectory)
  const flannel = daemon === 'running' ? undefined : await machine.flannelProgram()
  const subject = flannel === undefined ? node : besideFlannel(node, flannel, daemon === 'stopped', request)
  const labs = wholeLab === undefined || node.labHost !== null ? [] : machine.labNames()
  if (labs.length === 0) return subject
  if (daemon === 'absent' && flannel === undefined) return labSubject(await machine.impliedLab(), true)
  const flags = labs.map((name) => `--lab ${shellWord(name)}`).join(' or ')
  return withNotice(subject, `this is about the node that this machine is; for a lab, add ${flags}`)
}

function labSubject(name: string, isImplied: boolean): LabSubject {
  return { kind: 'lab', name, isImplied, notices: [`this is about the lab "${name}"`] }
}

async function locateNode({ stateDir, keepsDefaultFiles }: SubjectRequest, machine: Machine): Promise<NodeSubject> {
  const labHost = machine.labHost()
  const node: NodeSubject = {
    kind: 'node',
    stateDirectory: stateDir ?? labHost?.stateDirectory ?? DEFAULT_STATE_DIRECTORY,
    subnetFile: labHost?.subnetFile ?? null,
    labHost,
    isImplied: stateDir === undefined,
    notices: [],
  }
  if (stateDir !== undefined || labHost !== null || keepsDefaultFiles) return node
  const { stateDirectory, subnetFile, notice } = await machine.selectDaemon()
  return { ...node, stateDirectory, subnetFile, notices: notice === '' ? [] : [notice] }
}

function besideFlannel(node: NodeSubject, program: string, hasRunOurs: boolean, request: SubjectRequest): NodeSubject {
  if (request.flanneldNode === undefined) return node
  if (request.flanneldNode === 'preferred') return { ...node, kind: 'flanneld' }
  if (hasRunOurs || request.output !== 'text') {
    return withNotice(node, `${program} runs on this node; to diagnose its network, add --flanneld`)
  }
  const notice = `diagnosing ${program}; without --flanneld, the exit code says only that flannelette does not run`
  return withNotice({ ...node, kind: 'flanneld' }, notice)
}

function withNotice(node: NodeSubject, notice: string): NodeSubject {
  return { ...node, notices: [...node.notices, notice] }
}

/**
 * Returns the path that a flag names. On a lab host the default path would point to the real machine's file, so `inLab`
 * supplies the default there.
 */
export async function nodeFile(command: Command, flag: string, inLab: (host: LabContext) => string): Promise<string> {
  const { labHost } = await chooseSubject({ keepsDefaultFiles: true })
  const isDefault = command.getOptionValueSource(flag) === 'default'
  return isDefault && labHost !== null ? inLab(labHost) : (command.getOptionValue(flag) as string)
}

/** Adds `--lab`, and `--name` as the commands of `lab` call it. The action reads `lab`. */
export function addLabFlags(command: CliCommand, about: string, conflicts: string[]): CliCommand {
  return command
    .addOption(new Option('--lab <lab>', about).conflicts(conflicts))
    .addOption(new Option('--name <lab>', 'same as --lab').conflicts([...conflicts, 'lab']))
    .hook('preAction', () => void command.setOptionValue('lab', command.opts().lab ?? command.opts().name))
}
