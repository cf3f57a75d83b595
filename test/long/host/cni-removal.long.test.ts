// `cleanup --cni-plugin` on a host with the installed plugin, the reference plugins and a real pod.
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { addPod, callPlugin, SUBNET_ENV } from '../../support/kubernetes/cni-runtime.ts'
import { flannelette, withEmptyRegistry } from '../../support/lab/daemon-under-test.ts'

async function hostWithPlugin() {
  const host = { namespace: ownNamespace() }
  const top = temporaryDirectory()
  const plugin = `${top}/bin/flannel`
  const own = { type: 'flannel', subnetFile: `${top}/subnet.env`, dataDir: `${top}/saved`, ipam: { dataDir: top } }
  const network = { name: 'cbr0', cniVersion: '0.3.1' }
  const run = (...words: string[]) => attempt(withEmptyRegistry(flannelette(...words)), { ...host, timeoutMs: 60_000 })
  const writeConfig = (name: string) =>
    writeFileSync(`${top}/net.d/${name}`, JSON.stringify({ ...network, plugins: [own] }))
  mkdirSync(`${top}/net.d`)
  writeConfig('10-flannel.conflist')
  writeFileSync(own.subnetFile, SUBNET_ENV)
  expect(await run('install-cni', plugin)).toMatchObject({ exitCode: 0 })
  const places = ['--state-dir', `${top}/state`, '--subnet-file', `${top}/none`, '--cni-dir', `${top}/net.d`]
  return {
    top,
    run,
    writeConfig,
    pod: { host, plugin, pod: ownNamespace(), config: { ...network, ...own } },
    cleanup: (flag = '--yes') => run('cleanup', flag, '--cni-plugin', plugin, ...places),
    files: () => readdirSync(top, { recursive: true }).sort(),
    links: () => ip('-n', host.namespace, '-brief', 'link'),
  }
}

test('the plugin stays until its last pod is deleted; then nothing is left but the files of others', async () => {
  const { top, pod, cleanup, files, links } = await hostWithPlugin()
  await addPod(pod)
  const before = files()
  expect(await cleanup()).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('still has 1 pod') })
  expect([files(), links()]).toEqual([before, expect.stringContaining('cni0')])

  await callPlugin({ ...pod, command: 'DEL' })
  // A crash of the host leaves the files of a pod without the pod.
  writeFileSync(`${top}/cbr0/10.1.17.9`, 'gone')
  writeFileSync(`${top}/saved/gone`, '{"name":"cbr0","type":"bridge"}')
  writeFileSync(`${top}/saved/other`, '{"name":"other","type":"bridge"}')
  writeFileSync(`${top}/bin/bridge`, '')
  expect((await cleanup('--dry-run')).stdout).toContain(`rm -f ${top}/bin/.flannelette-node\n`)
  expect(await cleanup()).toMatchObject({ exitCode: 0 })
  expect(files()).toEqual(['bin', 'bin/bridge', 'net.d', 'saved', 'saved/other', 'subnet.env'])
  expect(links()).not.toContain('cni0')
  expect(await cleanup()).toMatchObject({ exitCode: 0, stderr: 'nothing of flannelette is on this host\n' })
})

test("after a return to flannel's plugin, only the copy of Node.js is removed", async () => {
  const { pod, cleanup, files } = await hostWithPlugin()
  await addPod(pod)
  writeFileSync(pod.plugin, '\x7fELF')
  const others = files().filter((name) => name !== 'bin/.flannelette-node')
  expect(await cleanup()).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('has not installed it') })
  expect(files()).toEqual(others)
})

test('a config of the operator keeps the plugin, and a second plugin keeps Node.js', async () => {
  const { top, run, writeConfig, cleanup, files } = await hostWithPlugin()
  await run('install-cni', `${top}/bin/flannelette-cni`)
  await cleanup()
  expect(readdirSync(`${top}/bin`).sort()).toEqual(['.flannelette-node', 'flannelette-cni'])

  await run('install-cni', `${top}/bin/flannel`)
  writeConfig('20-site.conflist')
  const before = files()
  expect((await cleanup()).stderr).toContain('20-site.conflist uses it')
  expect(files()).toEqual(before)
})
