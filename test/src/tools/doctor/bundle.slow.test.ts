// A bundle of a host with secrets in every place that is packed: flags, variables, status, config, CNI, log.
import { spawn } from 'node:child_process'
import { appendFileSync, existsSync, mkdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { run } from '../../../../src/host/command.ts'
import { writeBundle } from '../../../../src/tools/doctor/bundle.ts'
import { gatherFacts } from '../../../../src/tools/doctor/gather.ts'
import { status } from '../../../support/commands/doctor-facts.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const SECRET = 'hunter2'

/** A process that looks like a daemon, with secrets in its flags and variables. Resolves when both can be read. */
async function daemon(): Promise<number> {
  const script = 'console.log(); setInterval(() => {}, 1000)'
  const argv = ['-e', script, 'run', '--etcd-password', SECRET, `--token=${SECRET}`]
  const env = { ...process.env, FLANNELD_ETCD_PASSWORD: `${SECRET} two`, OTHER_SECRET: SECRET, FLANNELD_IFACE: 'eth7' }
  const child = spawn(process.execPath, argv, { env, stdio: ['ignore', 'pipe', 'ignore'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  await new Promise((resolve) => child.stdout.once('data', resolve))
  return child.pid ?? 0
}

/** The host: a state directory and a CNI directory. */
function plant(directory: string, pid: number) {
  const stateDirectory = `${directory}/state`
  const cniDirectory = `${directory}/cni`
  for (const path of [stateDirectory, cniDirectory]) mkdirSync(path)
  const why = `https://root:${SECRET}@192.0.2.1:2379 does not answer`
  const daemonStatus = status({ pid, store: { name: 'etcd', reachable: false, why } })
  writeFileSync(`${stateDirectory}/status.json`, JSON.stringify(daemonStatus, null, 2))
  const config = JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: 'ipsec', PSK: SECRET } })
  writeFileSync(`${stateDirectory}/lease.json`, JSON.stringify({ Version: 1, Config: config, Lease: {} }))
  writeFileSync(`${cniDirectory}/10-flannel.conflist`, `{"plugins": [{"type": "flannel", "token": "${SECRET}"}]}`)
  const key = `-----BEGIN EC PRIVATE KEY-----\n${SECRET}\n-----END EC PRIVATE KEY-----`
  writeFileSync(`${directory}/daemon.log`, `{"msg":"Authorization: Bearer ${SECRET}"}\n${key}\nlast line\n`)
  return { stateDirectory, cniDirectory, subnetFile: `${directory}/none.env`, askEveryPeer: false }
}

async function bundle(directory: string, pid: number): Promise<{ names: string[]; text: string }> {
  const host = plant(directory, pid)
  const path = `${directory}/out.tar.gz`
  const facts = await gatherFacts(host)
  const report = { text: `password: ${SECRET}\n`, json: '{}\n' }
  const { cniDirectory } = host
  const files = await writeBundle({ path, facts, report, logFile: `${directory}/daemon.log`, cniDirectory })
  expect(statSync(path).mode & 0o777).toBe(0o600)
  const listed = await run(['tar', '-tzf', path])
  const names = files.map(({ name }) => name)
  for (const name of names) expect(listed).toContain(`out/${name}\n`)
  return { names, text: await run(['tar', '-xOzf', path]) }
}

test('a bundle holds what is needed and no secret', async () => {
  const { names, text } = await bundle(temporaryDirectory(), await daemon())
  expect(text).not.toContain(SECRET)
  const own = ['doctor.txt', 'doctor.json', 'state-status.json', 'state-lease.json', 'daemon.log']
  const ofHost = ['ip-route.txt', 'nft-ruleset.txt', 'cni-10-flannel.conflist', 'ethtool-k-eth0.txt']
  expect(names).toEqual(expect.arrayContaining([...own, ...ofHost]))
  expect(text).toMatch(/run --etcd-password ‹masked› --token=‹masked›\n/)
  expect(text).toContain('\nFLANNELD_ETCD_PASSWORD=‹masked›\n')
  expect(text).toContain('FLANNELD_IFACE=eth7')
  expect(text).toContain('https://root:‹masked›@192.0.2.1:2379 does not answer')
  expect(text).toContain('last line')
  expect(text).not.toContain('OTHER_SECRET')
})

test('a bundle works with a dead daemon', async () => {
  const { text } = await bundle(temporaryDirectory(), 4_194_305)
  expect(text).toContain('no daemon runs')
  expect(text).not.toContain(SECRET)
})

test('a bundle that cannot be written says so and leaves nothing', async () => {
  const directory = temporaryDirectory()
  const facts = await gatherFacts(plant(directory, 4_194_305))
  const path = `${directory}/not/there.tar.gz`
  const writing = writeBundle({ path, facts, report: { text: '', json: '' }, cniDirectory: directory })
  await expect(writing).rejects.toMatchObject({ code: 'host-command', exitCode: 1 })
  expect(existsSync(path)).toBe(false)
  expect(readFileSync(`${directory}/daemon.log`, 'utf8')).toContain(SECRET) // the host itself is left alone
})

test('a bundle has the end of a log that is too long for a string', async () => {
  const directory = temporaryDirectory()
  const facts = await gatherFacts(plant(directory, 4_194_305))
  const logFile = `${directory}/daemon.log`
  truncateSync(logFile, 2 ** 30)
  appendFileSync(logFile, '\nthe end\n')
  const path = `${directory}/out.tar.gz`
  await writeBundle({ path, facts, report: { text: '', json: '' }, logFile, cniDirectory: directory })
  await run(['tar', '-C', directory, '-xzf', path])
  const packed = readFileSync(`${directory}/out/daemon.log`, 'utf8')
  expect(packed).toMatch(/^\(\d+ bytes before this are left out\)\n.*\nthe end\n$/)
})

test('a bundle has no control characters, and masks the secrets of a file in UTF-16', async () => {
  const directory = temporaryDirectory()
  const host = plant(directory, 4_194_305)
  const config = `\ufeff{"name": "wide",\r\n"plugins": [{"type": "flannel", "token": "${SECRET}"}]}`
  writeFileSync(`${host.cniDirectory}/20-\u001b[2J.conflist`, config, 'utf16le')
  const path = `${directory}/out.tar.gz`
  const report = { text: 'a\u001b[2Jb\n', json: '{}\n' }
  const files = await writeBundle({ path, facts: await gatherFacts(host), report, cniDirectory: host.cniDirectory })
  expect(files.map(({ name }) => name)).toContain('cni-20-\\x1b[2J.conflist')
  const text = await run(['tar', '-xOzf', path])
  expect(text).toContain('a\\x1b[2Jb\n')
  expect(text).toContain('{"name": "wide",\n')
  expect(text).not.toContain(SECRET)
})
