// Finds what an installed CNI plugin has put on a host, for `flannelette cleanup`. A runtime cannot delete a pod without the
// plugin and its config, and host-local gives an address out twice without its reservation, so all of it stays while a pod
// is attached.
import { basename, dirname, join } from 'node:path'
import { parseIpAddress } from '../../dataplane/index.ts'
import { isJsonObject, type JsonObject } from '../base/json-object.ts'
import { kindAt, readRegularFile } from '../base/own-file.ts'
import { isCniConfigName, pluginsIn } from '../host/cni-config.ts'
import { type LinkInfo, showJson } from '../host/ip.ts'
import { podPortsOf } from '../host/pod-bridge.ts'
import { bridgeOf, namesIn, reservationFolder } from '../host/reservations.ts'
import { isInstalledPlugin, RUNTIME_NAME } from './launcher.ts'
import { DEFAULT_DATA_DIRECTORY, SavedConfigs } from './saved-configs.ts'

/** The config that the DaemonSet writes. Any other config belongs to the operator. */
const SHIPPED_CONFIG = '10-flannel.conflist'

export interface CniRemoval {
  /** Bridges without a port. */
  readonly bridges: readonly string[]
  /** In the order of removal: after an interruption, the config still leads to what is left. */
  readonly files: readonly string[]
  /** Directories that are empty without these files. */
  readonly directories: readonly string[]
  /** Sentences about what stays. */
  readonly kept: readonly string[]
  /** The pods because of which everything stays. */
  readonly pods: number
}

const NOTHING: CniRemoval = { bridges: [], files: [], directories: [], kept: [], pods: 0 }

/** Changes nothing. @throws FlanneletteError `host-command`; Error of a file that cannot be read */
export async function findCniRemoval(plugin: string, configDirectory: string): Promise<CniRemoval> {
  if (kindAt(plugin) !== null && !isInstalledPlugin(plugin)) {
    const kept = [`${plugin} stays, with its config and its pods: flannelette has not installed it`]
    return { ...NOTHING, files: unusedRuntime(plugin), kept }
  }
  const configs = namesIn(configDirectory)
    .filter(isCniConfigName)
    .map((name) => join(configDirectory, name))
    .flatMap((path) => pluginsIn(readRegularFile(path)).map((config) => ({ path, config })))
    .filter(({ config }) => config.type === basename(plugin))
  const foreign = configs.find(({ path }) => basename(path) !== SHIPPED_CONFIG)
  if (foreign !== undefined) return { ...NOTHING, kept: [`${plugin} stays: the config ${foreign.path} uses it`] }
  const [shipped] = configs
  const network = shipped === undefined ? NOTHING : await findNetwork(shipped.config)
  if (network.pods > 0)
    return { ...network, kept: [`${plugin} stays, with its config: its pods cannot be deleted without it`] }
  const own = [...(shipped === undefined ? [] : [shipped.path]), ...(kindAt(plugin) === null ? [] : [plugin])]
  return { ...network, files: [...network.files, ...own, ...unusedRuntime(plugin)] }
}

/** Plugins of one directory share the copy of Node.js. */
function unusedRuntime(plugin: string): string[] {
  const directory = dirname(plugin)
  const runtime = join(directory, RUNTIME_NAME)
  const others = namesIn(directory).filter((name) => name !== basename(plugin))
  const isUsed = others.some((name) => isInstalledPlugin(join(directory, name)))
  return kindAt(runtime) === 'regular file' && !isUsed ? [runtime] : []
}

/** Returns the bridge, the saved configs and the reservations of a network; only its number of pods if it has any. */
async function findNetwork({ name, delegate, ipam, dataDir }: JsonObject): Promise<CniRemoval> {
  const dataDirectory = typeof dataDir === 'string' && dataDir !== '' ? dataDir : DEFAULT_DATA_DIRECTORY
  const saved = new SavedConfigs(dataDirectory).filesOf(name)
  const bridge = bridgeOf(isJsonObject(delegate) ? delegate : {})
  const links = await showJson<LinkInfo>('ip', ['link', 'show'])
  const link = links.find(({ ifname }) => ifname === bridge)
  const ports = link === undefined ? [] : podPortsOf(link, links)
  // A saved config outlives its pod after a crash of the host, so it counts only where there is no bridge to ask.
  const pods = bridge === null ? saved.length : ports.filter(({ linkinfo }) => linkinfo?.info_kind === 'veth').length
  if (pods > 0) return { ...NOTHING, pods }
  const folder = typeof name === 'string' && name !== '' ? reservationFolder(name, ipam) : null
  const reserved =
    folder === null
      ? []
      : namesIn(folder)
          .filter(isFileOfHostLocal)
          .map((file) => join(folder, file))
  const files = [...saved, ...reserved]
  const isEmptied = (path: string) => namesIn(path).every((file) => files.includes(join(path, file)))
  const isBridge = link?.linkinfo?.info_kind === 'bridge'
  return {
    ...NOTHING,
    bridges: bridge !== null && isBridge && ports.length === 0 ? [bridge] : [],
    files,
    directories: [dataDirectory, folder ?? []].flat().filter((path) => kindAt(path) === 'directory' && isEmptied(path)),
  }
}

function isFileOfHostLocal(name: string): boolean {
  return parseIpAddress(name) !== null || /^(lock|last_reserved_ip\.\d+)$/.test(name)
}
