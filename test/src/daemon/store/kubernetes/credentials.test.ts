// Token files as people save them, and credential plugins that are slow, hang or fail.
import { existsSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { PLUGIN_LIFETIME_MS, PLUGIN_WAIT_MS } from '../../../../../src/daemon/store/kubernetes/credential-plugin.ts'
import { Credentials } from '../../../../../src/daemon/store/kubernetes/credentials.ts'
import { emptyContext, type KubeCluster, type KubeUser } from '../../../../../src/daemon/store/kubernetes/kubeconfig.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'

function credentialsOf(user: Partial<KubeUser>, cluster: Partial<KubeCluster> = {}) {
  const empty = emptyContext()
  const clock = new VirtualClock()
  const context = {
    cluster: { ...empty.cluster, server: 'https://server', ...cluster },
    user: { ...empty.user, ...user },
  }
  const credentials = new Credentials(context, clock)
  onTestFinished(() => credentials.close())
  const header = () =>
    credentials.get().then(
      ({ authorization }) => authorization,
      ({ message }: Error) => message,
    )
  return { credentials, clock, header }
}

/** `script` runs in a new directory, where it may record processes in the file `pids`. */
function withPlugin(script: string) {
  const directory = temporaryDirectory()
  const args = ['-c', `cd ${directory}; ${script}`]
  const exec = { command: 'sh', args, env: {}, apiVersion: 'v1', installHint: '', providesClusterInfo: false }
  const path = `${directory}/pids`
  const pids = () => (existsSync(path) ? (readFileSync(path, 'utf8').match(/\d+/g) ?? []) : [])
  return { ...credentialsOf({ exec }), directory, pids }
}

function isRunning(pid: string): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

test('a token file is read for each request, in any encoding, and its last token serves while it is gone', async () => {
  const tokenFile = `${temporaryDirectory()}/token`
  const { header } = credentialsOf({ tokenFile })
  writeFileSync(tokenFile, '\ufeffone\r\n')
  expect(await header()).toBe('Bearer one')
  writeFileSync(tokenFile, '\ufefftwo\r\n', 'utf16le')
  expect(await header()).toBe('Bearer two')
  rmSync(tokenFile)
  expect(await header()).toBe('Bearer two')
})

test('a token file without a token is named with its fault, and never quoted', async () => {
  const tokenFile = `${temporaryDirectory()}/token`
  const { header } = credentialsOf({ tokenFile })
  writeFileSync(tokenFile, '\n')
  expect(await header()).toBe(`the token file ${tokenFile} is empty`)
  writeFileSync(tokenFile, 'secret\nsecret\n')
  expect(await header()).toBe(`the token file ${tokenFile} is not one line of ASCII`)
  truncateSync(tokenFile, 700 * 2 ** 20)
  expect(await header()).toContain(`${tokenFile} cannot be read: it has more than 64 KiB`)
})

test('a CA without a certificate is named', async () => {
  expect(await credentialsOf({}, { ca: { text: 'none' } }).header()).toBe(
    'certificate-authority-data holds no certificate',
  )
})

test('a plugin that hangs runs once for all requests, and is killed with its children', async () => {
  const { header, clock, pids } = withPlugin('sleep 300 & echo $$ $! >>pids; wait')
  for (let waitedMs = 0; waitedMs < PLUGIN_LIFETIME_MS - PLUGIN_WAIT_MS; waitedMs += PLUGIN_WAIT_MS) {
    const answers = Promise.all([header(), header()])
    await expect.poll(pids).toHaveLength(2)
    await clock.advance(PLUGIN_WAIT_MS)
    expect(await answers).toEqual(Array(2).fill('the credential plugin sh has not answered within 10 s'))
  }
  expect(pids().filter(isRunning)).toHaveLength(2)
  await clock.advance(PLUGIN_WAIT_MS)
  await expect.poll(() => pids().filter(isRunning)).toEqual([])
})

test('a plugin ends with its connection', async () => {
  const { header, credentials, pids } = withPlugin('echo $$ >>pids; exec sleep 300')
  const answer = header()
  await expect.poll(pids).toHaveLength(1)
  credentials.close()
  expect([await answer, pids().filter(isRunning)]).toEqual(['the credential plugin sh was stopped', []])
})

test('the token of a slow plugin serves later requests until it expires', async () => {
  const status = '{"status":{"token":"t","expirationTimestamp":"2026-01-01T01:00:00Z"}}'
  const { header, clock, directory, pids } = withPlugin(
    `echo $$ >>pids; until [ -e go ]; do sleep 0.02; done; echo '${status}'`,
  )
  const first = header()
  await clock.advance(PLUGIN_WAIT_MS)
  expect(await first).toContain('has not answered')
  writeFileSync(`${directory}/go`, '')
  expect([await header(), await header(), pids().length]).toEqual(['Bearer t', 'Bearer t', 1])
  await clock.advance(3_600_000)
  expect([await header(), pids().length]).toEqual(['Bearer t', 2])
})

test.each([
  ['echo "no login for token=abc" >&2; exit 3', 'exited with code 3: no login for token=‹masked›'],
  ['echo secret', 'printed no ExecCredential with a token, or with a certificate and its key'],
  ['yes 2>&-', 'prints without end'],
])('the plugin %s is reported without its secrets', async (script, why) => {
  expect(await withPlugin(script).header()).toBe(`the credential plugin sh ${why}`)
})
