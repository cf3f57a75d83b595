// The CNI plugin as a container runtime calls it, and a delegate that records its calls.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { inNamespace } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'
import type { ApiObject } from './api-model.ts'

const BUILT_PLUGIN = `${ROOT}/dist/src/flannelette-cni.cjs`
/** Where Debian's containernetworking-plugins has bridge and host-local. */
export const REFERENCE_PLUGINS = '/usr/lib/cni'
export const SUBNET_ENV =
  'FLANNEL_NETWORK=10.1.0.0/16\nFLANNEL_SUBNET=10.1.17.1/24\nFLANNEL_MTU=1472\nFLANNEL_IPMASQ=true\n'

export interface PluginCall {
  readonly host: { readonly namespace: string }
  readonly command: string
  /** The pod's network namespace, whose name is also the ID of the container. */
  readonly pod: string
  /** A buffer is passed as it is. */
  readonly config: ApiObject | Buffer
  /** Default: the built plugin, and the reference plugins as its delegates. */
  readonly plugin?: string
  readonly path?: string
}

export function startPlugin({ host, command, pod, config, plugin, path = REFERENCE_PLUGINS }: PluginCall) {
  const variables = {
    CNI_COMMAND: command,
    CNI_CONTAINERID: pod,
    CNI_NETNS: `/run/netns/${pod}`,
    CNI_IFNAME: 'eth0',
    CNI_PATH: path,
  }
  const [program, ...words] = inNamespace(
    host.namespace,
    plugin === undefined ? [process.execPath, BUILT_PLUGIN] : [plugin],
  )
  const child = spawn(program!, words, { env: { ...process.env, ...variables }, stdio: ['pipe', 'pipe', 'ignore'] })
  child.stdin.on('error', () => {}).end(Buffer.isBuffer(config) ? config : JSON.stringify(config))
  const done = Promise.all([text(child.stdout), once(child, 'exit')]).then(([output, [exitCode]]) => ({
    output,
    exitCode,
  }))
  return { child, done }
}

/** Resolves with the result, if the plugin prints one. @throws Error with the output of a failure */
export async function callPlugin(call: PluginCall): Promise<ApiObject> {
  const { output, exitCode } = await startPlugin(call).done
  if (exitCode !== 0) throw new Error(`${call.command} failed: ${output}`)
  return JSON.parse(output || '{}')
}

/** Adds a pod, and resolves with its first address. */
export async function addPod(call: Omit<PluginCall, 'command'>): Promise<string> {
  return (await callPlugin({ ...call, command: 'ADD' })).ips[0].address.split('/')[0]
}

/** Writes the plugin `type` into a directory. It runs `script` after it has recorded its call. */
export function stubDelegate(directory: string, type: string, script = '') {
  const log = `${directory}/${type}.calls`
  const record = `printf '%s\\t%s\\t%s\\t%s\\n' "$CNI_COMMAND" "$CNI_CONTAINERID" "$CNI_IFNAME" "$(cat)" >>${log}`
  writeFileSync(`${directory}/${type}`, `#!/bin/sh\n${record}\n${script}\n`, { mode: 0o755 })
  return () =>
    (existsSync(log) ? readFileSync(log, 'utf8').trimEnd().split('\n') : []).map((line) => {
      const [command, containerID, ifname, input = ''] = line.split('\t')
      return { command, containerID, ifname, input, config: JSON.parse(input) as ApiObject }
    })
}
