// What other users of a host can open of a running daemon (docs/security.md).
import { statSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { API_SOCKET, WEB_URL_FILE } from '../../../src/model/state/file-names.ts'
import { execIn, ip, linesOf } from '../../support/host/own-namespace.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

test('local socket and URL of the page are closed whatever the umask, and a bare port is on loopback', async () => {
  const umask = process.umask(0)
  onTestFinished(() => void process.umask(umask))
  const [host] = twoHosts()
  ip('-n', host.namespace, 'link', 'set', 'lo', 'up')
  await readyDaemon(host, 0, ['--web-listen=:8080', '--metrics-address=:9090'])
  for (const name of [API_SOCKET, WEB_URL_FILE]) {
    await expect.poll(() => statSync(`${host.stateDirectory}/${name}`).mode & 0o777, { message: name }).toBe(0o600)
  }
  const listeners = linesOf(execIn(host.namespace, 'ss', '-Hltn')).map((line) => line.split(/\s+/)[3])
  expect(listeners.sort()).toEqual(['127.0.0.1:8080', '127.0.0.1:9090'])
})
