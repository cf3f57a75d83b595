// The CNI plugin as a process, with the reference plugins bridge and host-local.
import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { ip, linesOf, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { expectPing } from '../../support/kubernetes/cluster-network.ts'
import { addPod, callPlugin, REFERENCE_PLUGINS, SUBNET_ENV, startPlugin } from '../../support/kubernetes/cni-runtime.ts'
import { flannelette, runDaemons, twoHosts } from '../../support/lab/daemon-under-test.ts'

/** A network on a host, and what its pods have left there. */
function networkOn(host: { readonly namespace: string; readonly subnetFile?: string }) {
  const directory = temporaryDirectory()
  const { subnetFile = `${directory}/subnet.env` } = host
  if (host.subnetFile === undefined) writeFileSync(subnetFile, SUBNET_ENV)
  const files = { subnetFile, dataDir: `${directory}/saved`, ipam: { dataDir: `${directory}/ipam` } }
  const config = { cniVersion: '1.0.0', name: 'cbr0', type: 'flannel', delegate: { isDefaultGateway: true }, ...files }
  const list = (path: string) => (existsSync(path) ? readdirSync(path) : [])
  const leftovers = () => [
    ...list(files.dataDir),
    ...list(`${directory}/ipam/cbr0`).filter((name) => /^\d/.test(name)),
    ...linesOf(ip('-n', host.namespace, '-br', 'link', 'show')).filter((line) => line.startsWith('veth')),
  ]
  return { host, config, directory, leftovers }
}

test('50 pods are added and deleted in parallel, reach a pod of another host, and leave nothing', async () => {
  const hosts = twoHosts()
  await runDaemons(hosts, ['--ip-masq'])
  const [here, there] = hosts.map(networkOn)
  const pods = Array.from({ length: 50 }, ownNamespace)
  const remote = await addPod({ ...there!, pod: ownNamespace() })
  const results = await Promise.all(pods.map((pod) => callPlugin({ ...here!, pod, command: 'ADD' })))
  expect(new Set(results.map(({ ips }) => ips[0].address)).size).toBe(50)
  for (const namespace of pods) await expectPing({ namespace }, remote)
  expect(ip('-n', pods[0]!, 'link', 'show', 'eth0')).toContain('mtu 1450')
  await callPlugin({ ...here!, pod: pods[0]!, command: 'CHECK', config: { ...here!.config, prevResult: results[0] } })
  await Promise.all([...pods, ...pods.slice(0, 5)].map((pod) => callPlugin({ ...here!, pod, command: 'DEL' })))
  expect(here!.leftovers()).toEqual([])
})

test.for([{ cniVersion: '1.1.0', ipam: { type: 'absent' } }, { delegate: { mtu: '1400' } }])(
  'a DEL succeeds once %j is corrected',
  async (wrong) => {
    const network = networkOn({ namespace: ownNamespace() })
    const call = { ...network, pod: ownNamespace() }
    for (const command of ['ADD', 'DEL']) {
      await expect(callPlugin({ ...call, command, config: { ...network.config, ...wrong } })).rejects.toThrow(
        'bridge: ',
      )
    }
    await callPlugin({ ...call, command: 'DEL' })
    expect(network.leftovers()).toEqual([])
  },
)

test('a DEL waits for the delegate of a killed ADD', async () => {
  const network = networkOn({ namespace: ownNamespace() })
  const { directory } = network
  const slow = `#!/bin/sh\nif [ $CNI_COMMAND = ADD ]; then config=$(cat); touch ${directory}/begun; sleep 1; echo "$config" | $0-real; touch ${directory}/ended; else $0-real; fi\n`
  writeFileSync(`${directory}/bridge`, slow.replaceAll('$0-real', `${REFERENCE_PLUGINS}/bridge >/dev/null`), {
    mode: 0o755,
  })
  const call = { ...network, pod: ownNamespace(), path: `${directory}:${REFERENCE_PLUGINS}` }
  const { child } = startPlugin({ ...call, command: 'ADD' })
  await expect.poll(() => existsSync(`${directory}/begun`)).toBe(true)
  child.kill('SIGKILL')
  await callPlugin({ ...call, command: 'DEL' })
  await expect.poll(() => existsSync(`${directory}/ended`)).toBe(true)
  expect(network.leftovers()).toEqual([])
})

test.for(['ADD', 'DEL'])('kill -9 at any time of %s leaves nothing after a DEL', async (command) => {
  const network = networkOn({ namespace: ownNamespace() })
  const call = { ...network, pod: ownNamespace() }
  const begunMs = performance.now()
  await addPod(call)
  const lengthMs = performance.now() - begunMs
  for (let tenths = 2; tenths <= 10; tenths++) {
    await callPlugin({ ...call, command: 'DEL' })
    expect(network.leftovers()).toEqual([])
    if (command === 'DEL') await addPod(call)
    const { child, done } = startPlugin({ ...call, command })
    await pause((lengthMs * tenths) / 10)
    child.kill('SIGKILL')
    await done
  }
  await callPlugin({ ...call, command: 'DEL' })
  expect(network.leftovers()).toEqual([])
})

test('the installed plugin needs no Node.js, and its DEL frees an address without saved config and subnet.env', async () => {
  const network = networkOn({ namespace: ownNamespace() })
  const plugin = `${network.directory}/bin/flannel`
  const [program, ...words] = flannelette('install-cni', plugin)
  execFileSync(program!, words)
  expect(
    execFileSync(plugin, { env: { CNI_COMMAND: 'VERSION', PATH: '/nowhere' }, input: '{}', encoding: 'utf8' }),
  ).toContain('"1.1.0"')
  symlinkSync(plugin, `${network.directory}/link`)
  const call = { ...network, plugin: `${network.directory}/link`, pod: ownNamespace() }
  expect(await addPod(call)).toBe('10.1.17.2')
  execFileSync('rm', ['-r', network.config.dataDir, network.config.subnetFile])
  await callPlugin({ ...call, command: 'DEL' })
  expect(network.leftovers()).toEqual([])
})

test.for(['full', 'read-only'])('an ADD ends with its error when dataDir is %s, and a DEL succeeds', async (fault) => {
  const network = networkOn({ namespace: ownNamespace() })
  const { dataDir } = network.config
  mkdirSync(dataDir)
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=4k', 'tmpfs', dataDir])
  onTestFinished(() => void execFileSync('umount', [dataDir]))
  const first = { ...network, pod: ownNamespace() }
  await addPod(first)
  if (fault === 'read-only') execFileSync('mount', ['-o', 'remount,ro', dataDir])
  await expect(addPod({ ...network, pod: ownNamespace() })).rejects.toThrow(/"code":5,"msg":"cannot write /)
  await callPlugin({ ...first, command: 'DEL' })
  expect(network.leftovers().filter((name) => /^(veth|10\.)/.test(name))).toEqual([])
})

test('a config in UTF-16 is read, and one past the limit is refused', async () => {
  const network = networkOn({ namespace: ownNamespace() })
  const call = { ...network, pod: ownNamespace() }
  const text = JSON.stringify(network.config)
  expect(await addPod({ ...call, config: Buffer.from(`\ufeff${text}\r\n`, 'utf16le') })).toBe('10.1.17.2')
  await expect(addPod({ ...call, config: Buffer.from(text.padEnd(5 * 2 ** 20)) })).rejects.toThrow(
    '"code":6,"msg":"standard input has more than 4 MiB',
  )
})

test('an ADD in a used-up subnet compares reservations with pods, and names their folder', async () => {
  const network = networkOn({ namespace: ownNamespace() })
  writeFileSync(network.config.subnetFile, SUBNET_ENV.replace('/24', '/29'))
  const folder = `${network.directory}/ipam/cbr0`
  const add = () => addPod({ ...network, pod: ownNamespace() })
  await add()
  for (const last of [3, 4, 5, 6]) writeFileSync(`${folder}/10.1.17.${last}`, `gone${last}\r\neth0`)
  await expect(add()).rejects.toThrow(
    new RegExp(`${folder} reserves 5 of the 5 addresses of 10.1.17.0/29, and this node has 1 pod".*whose pod is gone`),
  )
  rmSync(`${folder}/10.1.17.4`)
  expect(await add()).toBe('10.1.17.4')
})

test('a plugin that was copied without its hidden runtime names that file in a CNI error', () => {
  const directory = temporaryDirectory()
  const [program, ...words] = flannelette('install-cni', `${directory}/bin/flannel`)
  execFileSync(program!, words)
  const named = ['a %s', 'a"b', 'a\\b'].map((name) => {
    mkdirSync(`${directory}/${name}`)
    copyFileSync(`${directory}/bin/flannel`, `${directory}/${name}/flannel`)
    const { status, stdout } = spawnSync(`${directory}/${name}/flannel`, { env: { CNI_COMMAND: 'ADD' } })
    const { code, msg } = JSON.parse(String(stdout))
    return [status, code, msg.split(',')[0]]
  })
  expect(named).toEqual([`${directory}/a %s/`, '', ''].map((path) => [1, 999, `${path}.flannelette-node`]))
})
