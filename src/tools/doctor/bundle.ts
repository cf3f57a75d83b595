// `doctor --bundle FILE.tar.gz`: collects the information needed to find a fault without access to the host, without
// secrets. Works without a running daemon: it packs existing files and lists missing ones.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { describeLayers, type RecordedStep } from '../../../dataplane/index.ts'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { isDirectory } from '../../base/directories.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { readFileEnd, readOwnFile } from '../../base/own-file.ts'
import { maskSecrets, maskWords } from '../../base/secrets.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { escapeForTerminal } from '../../base/terminal.ts'
import { escapeControls } from '../../base/text.ts'
import { attempt, run } from '../../host/command.ts'
import { askHistory } from '../../model/api/daemon-tables.ts'
import { historyText } from '../../model/api/history.ts'
import { wordsOf } from '../../model/instances/daemon-arguments.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { ipLayerByVersion } from '../capture/packet-summary.ts'
import { type NodeView, socketOfView } from '../node/node-view.ts'
import { stepFields } from '../trace/journey/json-lines.ts'
import { readLastDrops } from '../trace/trace-stream.ts'
import type { Facts } from './facts.ts'

interface BundleOptions {
  /** Path of the archive; mode 0600. Only a regular file is replaced. */
  readonly path: string
  /** Receives the archive in place of a file; `path` then only names the folder inside it. */
  readonly write?: ((archive: Buffer) => void) | undefined
  readonly facts: Facts
  readonly report: { readonly text: string; readonly json: string }
  /** A log file of the daemon, in addition to journalctl's log. */
  readonly logFile?: string | undefined
  readonly cniDirectory: string
}

export interface BundledFile {
  readonly name: string
  readonly bytes: number
}

type Entry = readonly [name: string, content: string]

/** Usual paths of flags and network config in packages and manifests. */
const SETTING_FILES = [
  '/etc/default/flannelette',
  '/etc/default/flanneld',
  '/etc/sysconfig/flanneld',
  '/etc/kube-flannel/net-conf.json',
]

/** Most bytes of a log that are packed, from its end. */
const LOG_BYTES = 4 * 1024 * 1024
const PROGRAM_MS = 10_000

/**
 * Resolves with the names of the packed files.
 * @throws FlanneletteError `host-command` when the archive cannot be written, `file-foreign`
 */
export async function writeBundle(options: BundleOptions): Promise<BundledFile[]> {
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-bundle-'))
  try {
    if (!isDirectory(dirname(options.path))) throw new Error('its directory is missing')
    const root = join(directory, basename(options.path).replace(/\.(tar\.gz|tgz)$/, '') || 'bundle')
    mkdirSync(root)
    const files: BundledFile[] = []
    for (const [given, content] of await contents(options)) {
      // The receiver lists the files and prints them on a terminal.
      const name = escapeControls(given)
      const masked = escapeForTerminal(maskSecrets(content).replaceAll('\r\n', '\n'), false)
      writeFileSync(join(root, name), masked, { mode: 0o600 })
      files.push({ name, bytes: Buffer.byteLength(masked) })
    }
    const archive = `${root}.packed`
    await run(['tar', '-C', directory, '-czf', archive, '--', basename(root)], { timeoutMs: 60_000 })
    if (options.write !== undefined) options.write(readFileSync(archive))
    else writeFileAtomically(options.path, readFileSync(archive), { mode: 0o600, durable: false })
    return files
  } catch (cause) {
    if (cause instanceof FlanneletteError) throw cause
    const message = `the bundle ${options.path} cannot be written: ${(cause as Error).message}`
    throw new FlanneletteError('host-command', message, { remedy: 'Choose a file in a directory that exists.', cause })
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

async function contents({ facts, report, logFile, cniDirectory }: BundleOptions): Promise<Entry[]> {
  const { view, subnetFilePath, engineOptions, cniConfigs } = facts
  const stateFiles = ['status.json', 'lease.json', 'leases.json', 'mac']
  const settings = SETTING_FILES.filter((path) => existsSync(path))
  return [
    ['doctor.txt', report.text],
    ['doctor.json', report.json],
    ['last-drops.txt', await lastDropsText(view)],
    ...stateFiles.map((file): Entry => [`state-${file}`, fileText(join(view.stateDirectory, file), readOwnFile)]),
    ['subnet.env', fileText(subnetFilePath, readOwnFile)],
    ['daemon-process.txt', daemonProcess(facts)],
    ['os-release.txt', fileText('/etc/os-release')],
    ['history.txt', await tableHistory(facts)],
    ...settings.map((path): Entry => [path.slice(1).replaceAll('/', '-'), fileText(path)]),
    ...(engineOptions === null ? [] : [['engine-options.env', engineOptions.text] as const]),
    ...(cniConfigs ?? []).map(({ file }): Entry => [`cni-${file}`, fileText(join(cniDirectory, file))]),
    ...(logFile === undefined ? [] : [['daemon.log', fileText(logFile)] as const]),
    ...(await Promise.all(commands(facts).map(async ([name, command]) => [name, await outputOf(command)] as const))),
  ]
}

type Listing = readonly [file: string, command: readonly string[]]

function commands({ view }: Facts): Listing[] {
  const node = view.status?.node
  const devices = [...(node ? [node.underlayInterface] : []), node?.device ?? 'flannel.1']
  const fixed: Entry[] = [
    ['uname.txt', 'uname -a'],
    ['ip-link.txt', 'ip -d -s link show'],
    ['ip-address.txt', 'ip -d address show'],
    ['ip-route.txt', 'ip -d route show table all'],
    ['ip-rule.txt', 'ip rule show'],
    ['ip6-rule.txt', 'ip -6 rule show'],
    ['ip-neigh.txt', 'ip -d -s neigh show'],
    ['bridge-fdb.txt', 'bridge -d fdb show'],
    ['ss-udp.txt', 'ss -uanpem'],
    ['nft-ruleset.txt', 'nft list ruleset'],
    ['iptables.txt', 'iptables-save -c'],
    ['ip6tables.txt', 'ip6tables-save -c'],
    ['iptables-legacy.txt', 'iptables-legacy-save -c'],
    ['ip6tables-legacy.txt', 'ip6tables-legacy-save -c'],
    ['tc-qdisc.txt', 'tc -s qdisc show'],
    ['nstat.txt', 'nstat -az'],
    ['sysctl-net.txt', 'sysctl -e net.ipv4.ip_forward net.core net.ipv4.conf net.ipv6.conf.all net.bridge'],
    ['units.txt', 'systemctl cat --no-pager flannelette flanneld'],
    ['journal.txt', 'journalctl --no-pager -n 5000 -u flannelette -u flanneld'],
  ]
  return [
    ...fixed.map(([file, line]): Listing => [file, line.split(' ')]),
    ...devices.flatMap((name): Listing[] => [
      [`ethtool-k-${name}.txt`, ['ethtool', '-k', name]],
      [`ethtool-i-${name}.txt`, ['ethtool', '-i', name]],
    ]),
  ]
}

async function outputOf(command: readonly string[]): Promise<string> {
  const heading = `$ ${shellCommand(...command)}\n`
  try {
    const { stdout, stderr, exitCode } = await attempt(command, { timeoutMs: PROGRAM_MS })
    return `${heading}${stdout}${stderr}${exitCode === 0 ? '' : `exit code ${exitCode}\n`}`
  } catch (error) {
    return `${heading}${inOneLine(error)}\n`
  }
}

/** Returns the end of a file, or the reason for which it cannot be read. */
function fileText(path: string, read = (file: string) => readFileEnd(file, LOG_BYTES)): string {
  try {
    const skipped = statSync(path).size - LOG_BYTES
    const text = read(path)
    return skipped > 0 ? `(${skipped} bytes before this are left out)\n${text.slice(-LOG_BYTES)}` : text
  } catch (error) {
    return `${inOneLine(error)}\n`
  }
}

function tableHistory({ view }: Facts): Promise<string> {
  return askHistory(socketOfView(view))
    .then((history) => historyText(history, { colour: false, unicode: false }))
    .catch((error: unknown) => `${inOneLine(error)}\n`)
}

/** Variables that the daemon reads; the rest of its environment is not packed. */
const OUR_VARIABLES = /^(FLANNELD_|FLANNELL?ETTE_|NODE_OPTIONS=|EVENT_QUEUE_DEPTH=)/

/** Command line, variables, limits and rights of the daemon. */
function daemonProcess({ view }: Facts): string {
  const pid = view.status?.pid
  if (pid === undefined || !view.alive) return 'no daemon runs\n'
  try {
    const variables = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0')
    return [
      `pid ${pid}`,
      maskWords(wordsOf(pid)),
      ...variables.filter((one) => OUR_VARIABLES.test(one)).map((variable) => maskWords([variable])),
      fileText(`/proc/${pid}/limits`),
      fileText(`/proc/${pid}/status`),
    ].join('\n')
  } catch (error) {
    return `pid ${pid}: ${inOneLine(error)}\n`
  }
}

const NO_BYTES = new Uint8Array(0)
const FLOW_FIELDS = /^(source|destination)(Port)?$|^(protocol|nextHeader|vni)$/

/** Returns a line of JSON for each drop, without the packet's bytes, or the reason for which they cannot be read. */
export async function lastDropsText(view: Pick<NodeView, 'status' | 'stateDirectory'>): Promise<string> {
  try {
    const { drops, wallOffsetNs } = await readLastDrops(socketOfView(view))
    const tunnel = view.status !== null && backendOf(view.status).headers.includes('vxlan') ? 'vxlan' : undefined
    const lines = drops.map((recorded) => {
      const time = new Date(Number(recorded[0]!.timeNs + wallOffsetNs) / 1e6)
      const steps = recorded.map((one) => stepFields({ ...one, timeNs: one.timeNs + wallOffsetNs, bytes: NO_BYTES }))
      return JSON.stringify({ time, flow: flowOf(recorded, tunnel), steps })
    })
    return `${lines.join('\n')}\n`
  } catch (error) {
    return `${inOneLine(error)}\n`
  }
}

/** A frame that was dropped before decapsulation is read from its `tunnel` header on. `null` without any bytes. */
function flowOf(recorded: readonly RecordedStep[], tunnel: 'vxlan' | undefined): string | null {
  const inner = recorded.find(({ step }) => step.kind === 'tun-read' || step.kind === 'decap')
  const bytes = (inner ?? recorded.find(({ step }) => step.kind === 'receive'))?.bytes
  if (bytes?.[0] === undefined) return null
  const ip = ipLayerByVersion(bytes) ?? 'ipv4'
  return describeLayers(bytes, 0, bytes.length, inner === undefined ? (tunnel ?? ip) : ip)
    .filter(({ name }) => FLOW_FIELDS.test(name))
    .map(({ name, value }) => `${name}=${value}`)
    .join(' ')
}
