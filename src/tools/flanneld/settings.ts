// The settings of flanneld: where its files are, and how it reaches its store. The operator's values come first, then those
// of the process. Without a process, the files of the usual units stand in.

import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { orNull } from '../../base/or-null.ts'
import { readRegularFile } from '../../base/own-file.ts'
import { withPort } from '../../base/text.ts'
import { splitArguments } from '../../config/environment-file.ts'
import { type Environment, FlagValues, type GivenFlags } from '../../config/flag-values.ts'
import type { KubernetesOptions } from '../../config/kubernetes-options.ts'
import { type RunOptions, runOptions } from '../../config/options.ts'
import { DEFAULT_CNI_DIRECTORY, isCniConfigName, isFlannelPlugin, pluginsIn } from '../../host/cni-config.ts'
import { namesIn } from '../../host/reservations.ts'
import { readUnitEnvironment } from '../../host/unit-environment.ts'
import { type Flags, flagsIn, USED_FLAGS } from '../../model/instances/flanneld-flags.ts'
import {
  type FlanneldProcess,
  hasK3sFlannel,
  K3S_DIRECTORY,
  k3sCniDirectory,
  listFlannelds,
  pathOfProcess,
} from '../../model/instances/flanneld-process.ts'
import type { Launch } from '../../model/status/launch.ts'

export interface FlanneldSettings {
  /** `null` if flanneld does not run. */
  readonly pid: number | null
  readonly launch: Launch
  readonly subnetFile: string
  readonly cniDirectory: string
  readonly ifaces: readonly string[]
  /** Empty without `--public-ip`. */
  readonly publicIp: string
  /** The likely name of this host's Node. */
  readonly nodeName: string
  /** The ways to open the store, to be tried in order; empty if none is known. */
  readonly stores: readonly RunOptions[]
}

const UNIT_FILES = ['/etc/sysconfig/flanneld', '/etc/default/flanneld']
const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
/** The first may list Nodes in releases of k3s since January 2025, the second in earlier ones. */
const K3S_KUBECONFIGS = ['k3scontroller.kubeconfig', 'kubelet.kubeconfig']

/** Of several processes, the operator selects one by its subnet file. @throws FlanneletteError `usage` */
export function readSettings(given: GivenFlags): FlanneldSettings {
  const chosen: Flags = new Map([...flagsIn([], process.env), ...given])
  if (chosen.has('kubeconfig-file') || chosen.has('kube-api-url')) chosen.set('kube-subnet-mgr', ['true'])
  const all = listFlannelds()
  const subnetFileOf = (flags: Flags): string => new FlagValues(flags, {}).text('subnet-file')
  const running =
    all.find(({ words, environment }) => subnetFileOf(flagsIn(words, environment)) === subnetFileOf(chosen)) ?? all[0]
  const stoppedK3s = hasK3sFlannel(K3S_DIRECTORY) ? K3S_DIRECTORY : null
  const k3sDirectory = running === undefined ? stoppedK3s : running.k3sDirectory
  const candidates = flagsOfNode(running, k3sDirectory).map((flags): Flags => new Map([...flags, ...chosen]))
  const values = new FlagValues(candidates[0]!, {})
  const nodeName = (running?.environment.NODE_NAME || hostname()).toLowerCase()
  return {
    pid: running?.pid ?? null,
    launch: running?.launch ?? { by: 'other', logFile: null, program: k3sDirectory === null ? 'flanneld' : 'k3s' },
    subnetFile: values.text('subnet-file'),
    cniDirectory: k3sDirectory === null ? DEFAULT_CNI_DIRECTORY : k3sCniDirectory(k3sDirectory),
    ifaces: values.list('iface').map(({ text }) => text),
    publicIp: values.text('public-ip'),
    nodeName,
    stores: candidates.flatMap((flags) => storeOptions(flags, running, nodeName) ?? []),
  }
}

function flagsOfNode(running: FlanneldProcess | undefined, k3sDirectory: string | null): Flags[] {
  if (k3sDirectory === null) return [running === undefined ? flagsOfUnit() : flagsOfProcess(running)]
  return K3S_KUBECONFIGS.map(
    (kubeconfig) =>
      new Map([
        ['kube-subnet-mgr', ['true']],
        ['kubeconfig-file', [`${k3sDirectory}/agent/${kubeconfig}`]],
        ['net-config-path', [`${k3sDirectory}/agent/etc/flannel/net-conf.json`]],
      ]),
  )
}

function flagsOfProcess(running: FlanneldProcess): Flags {
  const flags = flagsIn(running.words, running.environment)
  // A kubeconfig can name programs and files, which would be those of the host.
  if (running.isInContainer) flags.delete('kubeconfig-file')
  const values = new FlagValues(flags, {})
  for (const name of USED_FLAGS.filter((flag) => /(file|path)$/.test(flag))) {
    const path = values.text(name)
    const isOfHost = name === 'subnet-file' && running.isInContainer && !keepsSubnetFile(running, path)
    if (path !== '' && !isOfHost) flags.set(name, [pathOfProcess(running, path)])
  }
  return flags
}

/** flannel's CNI plugin reads the subnet file of the host. Canal uses Calico's plugin, and leaves the file in the container. */
function keepsSubnetFile(running: FlanneldProcess, path: string): boolean {
  if (existsSync(path) || !existsSync(pathOfProcess(running, path))) return false
  const configs = namesIn(DEFAULT_CNI_DIRECTORY).filter(isCniConfigName)
  const texts = configs.map((name) => orNull(() => readRegularFile(`${DEFAULT_CNI_DIRECTORY}/${name}`)) ?? '')
  return !texts.flatMap(pluginsIn).some(({ type }) => isFlannelPlugin(type))
}

/** The unit of CentOS has names of its own for three variables. */
function flagsOfUnit(): Flags {
  const path = UNIT_FILES.find((file) => existsSync(file))
  const file = path === undefined ? null : orNull(() => readUnitEnvironment(path))
  const variables: Environment = Object.fromEntries(file?.variables ?? [])
  return flagsIn(splitArguments(variables.FLANNEL_OPTIONS ?? ''), {
    FLANNELD_ETCD_ENDPOINTS: variables.FLANNEL_ETCD_ENDPOINTS,
    FLANNELD_ETCD_PREFIX: variables.FLANNEL_ETCD_PREFIX,
    ...variables,
  })
}

function storeOptions(flags: Flags, running: FlanneldProcess | undefined, nodeName: string): RunOptions | null {
  const ofStore = new Map([...flags].filter(([name]) => name !== 'iface' && name !== 'public-ip'))
  const options = runOptions(new FlagValues(ofStore, { NODE_NAME: nodeName }))
  // The default, an etcd on loopback, counts only where a process uses it.
  if (options.kubernetes === null) return running !== undefined || flags.has('etcd-endpoints') ? options : null
  let kubernetes: KubernetesOptions = { ...options.kubernetes, setsNodeCondition: false }
  if (kubernetes.kubeconfigFile === null && running !== undefined) kubernetes = asPod(kubernetes, running)
  return kubernetes.kubeconfigFile === null && kubernetes.apiUrl === null ? null : { ...options, kubernetes }
}

function asPod(options: KubernetesOptions, running: FlanneldProcess): KubernetesOptions {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = running.environment
  if (!host) return options
  return {
    ...options,
    apiUrl: options.apiUrl ?? `https://${withPort(host, port || null)}`,
    serviceAccount: {
      tokenFile: pathOfProcess(running, `${SERVICE_ACCOUNT}/token`),
      caFile: pathOfProcess(running, `${SERVICE_ACCOUNT}/ca.crt`),
    },
  }
}
