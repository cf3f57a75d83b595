// `flannelette docker-opts` from file to file.
import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { runMain } from '../../support/commands/command-line.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const routes: object[] = []
vi.mock(import('../../../src/host/ip.ts'), async (original) => ({
  ...(await original()),
  showJson: async <T>() => routes as T[],
}))

async function dockerOpts(...words: string[]) {
  const directory = temporaryDirectory()
  const from = `${directory}/subnet.env`
  const to = `${directory}/docker.env`
  writeFileSync(from, 'FLANNEL_SUBNET=10.1.74.1/24\nFLANNEL_MTU=1472\nFLANNEL_IPMASQ=true\n')
  const { code, out, err } = await runMain('docker-opts', '-f', from, '-d', to, ...words)
  expect(out).toBe('')
  return { code, err, text: existsSync(to) ? readFileSync(to, 'utf8') : '' }
}

test('writes what its flags ask for', async () => {
  const { code, text } = await dockerOpts('-c', '-m', '-k', 'OPTIONS')
  expect([code, text]).toEqual([undefined, 'OPTIONS=" --bip=10.1.74.1/24 --mtu=1472"\n'])
})

test('makes no directory for its file, and says what is missing', async () => {
  const directory = temporaryDirectory()
  const { code, err } = await dockerOpts('-d', `${directory}/none/such/file`)
  expect(code).toBe(2)
  const path = `${directory}/none/such`
  expect(err).toContain(`${path}/file cannot be written: ${path} is not a directory`)
  expect(err).toContain('with -d')
  expect(readdirSync(directory)).toEqual([])
})

test('writes to the null device, and through no link', async () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/file`, 'old')
  symlinkSync('file', `${directory}/link`)
  expect((await dockerOpts('-d', `${directory}/link`)).err).toContain('it is a symbolic link')
  expect(readFileSync(`${directory}/link`, 'utf8')).toBe('old')
  expect((await dockerOpts('-d', '/dev/null')).code).toBeUndefined()
})

test.each([
  [null, 'is missing'],
  ['', 'contains no FLANNEL_SUBNET'],
  ['FLANNEL_SUBNET=10.1.74.1/24', 'contains no FLANNEL_MTU'],
  ['FLANNEL_SUBNET=10.1.74.1/24"; reboot "', 'unreadable FLANNEL_SUBNET'],
  ['FLANNEL_SUBNET=10.1.74.1/24\nFLANNEL_MTU=1450 -H :2375', 'unreadable FLANNEL_MTU'],
])('with the subnet file %j it fails and keeps the old options', async (text, words) => {
  const directory = temporaryDirectory()
  if (text !== null) writeFileSync(`${directory}/from`, text)
  writeFileSync(`${directory}/to`, 'good')
  const { code, err } = await dockerOpts('-f', `${directory}/from`, '-d', `${directory}/to`)
  expect([code, err, readFileSync(`${directory}/to`, 'utf8')]).toEqual([1, expect.stringContaining(words), 'good'])
})

test.each(['', 'two words', '1ST', 'A=B'])('refuses %j as the name of a variable, and writes nothing', async (name) => {
  const { code, err, text } = await dockerOpts('-k', name)
  expect([code, text]).toEqual([2, ''])
  expect(err).toMatch(/^flannelette: -k .*is not a valid name.* DOCKER_OPTS\.\n$/)
})

test('fails after writing when a route leads to the subnet through another node', async () => {
  routes.push({ dst: '10.1.74.0/24', dev: 'eth0', gateway: '192.0.2.9' })
  const { code, err, text } = await dockerOpts('-i')
  expect([code, text.split('\n').length]).toEqual([1, 4])
  expect(err).toMatch(
    /^flannelette: .*10\.1\.74\.0\/24 via 192\.0\.2\.9.*`ip route delete 10\.1\.74\.0\/24 via 192\.0\.2\.9`/,
  )
})

test('keeps the lines of subnet.env when it writes there, also by another path, and replaces its earlier options', async () => {
  const directory = temporaryDirectory()
  const path = `${directory}/subnet.env`
  const own = 'FLANNEL_SUBNET=10.1.74.1/24\nFLANNEL_MTU=1472\nFLANNEL_IPMASQ=true\n'
  writeFileSync(path, own)
  symlinkSync('.', `${directory}/link`)
  await runMain('docker-opts', '-k', 'OPTIONS', '-f', path, '-d', path)
  expect(readFileSync(path, 'utf8')).toMatch(/^FLANNEL_SUBNET=.*^DOCKER_OPT_BIP=.*^OPTIONS=/ms)
  await runMain('docker-opts', '-c', '-m', '-k', 'OPTIONS', '-f', path, '-d', `${directory}/link/subnet.env`)
  expect(readFileSync(path, 'utf8')).toBe(`${own}OPTIONS=" --bip=10.1.74.1/24 --mtu=1472"\n`)
})
