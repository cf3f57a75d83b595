// Sets up network namespaces with few processes, because the differential test builds ten of them for each situation.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { onTestFinished } from 'vitest'
import { inNetwork } from '../host/namespace-socket.ts'
import { ip } from '../host/own-namespace.ts'

export function ipBatch(namespace: string, commands: readonly string[]): void {
  inNetwork(namespace, () => execFileSync('ip', ['-batch', '-'], { input: commands.join('\n'), stdio: 'pipe' }))
}

export function tcBatch(namespace: string, commands: readonly string[]): void {
  inNetwork(namespace, () => execFileSync('tc', ['-batch', '-'], { input: commands.join('\n'), stdio: 'pipe' }))
}

/** `features` are the words of `ethtool -K`. */
export function setOffloads(namespace: string, device: string, features: string): void {
  inNetwork(namespace, () => execFileSync('ethtool', ['-K', device, ...features.split(' ')], { stdio: 'pipe' }))
}

/** `path` lies below /proc/sys/net. */
export function setNetSysctl(namespace: string, path: string, value: string): void {
  inNetwork(namespace, () => writeFileSync(`/proc/sys/net/${path}`, value))
}

/** Makes a network namespace that a new user namespace owns, until the end of the test. The command `enter` enters the latter. */
export async function unprivilegedNamespace(): Promise<{ namespace: string; enter: string[] }> {
  const holder = spawn('unshare', ['--map-root-user', '--net', 'sh', '-c', 'echo && exec cat'])
  const ended = once(holder, 'close')
  onTestFinished(async () => {
    holder.kill('SIGKILL')
    await ended
  })
  await Promise.race([once(holder.stdout, 'data'), ended])
  const namespace = `flx-user-${holder.pid}`
  ip('netns', 'attach', namespace, String(holder.pid))
  onTestFinished(() => void ip('netns', 'delete', namespace))
  ipBatch(namespace, ['link set lo up'])
  return { namespace, enter: ['nsenter', `--user=/proc/${holder.pid}/ns/user`, '--preserve-credentials'] }
}
