// The Kubernetes store sends its token only to a server that it has verified.
// @module-tag openssl
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { kubernetesOptions } from '../../../src/config/kubernetes-options.ts'
import { HttpConnection } from '../../../src/daemon/store/kubernetes/connection.ts'
import { flagValues } from '../../support/commands/operator-input.ts'
import { makeCertificates } from '../../support/etcd/certificates.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test('a server of another CA or another name gets no token, unless the kubeconfig skips the verification', async () => {
  const directory = temporaryDirectory()
  const { server: own, unknown } = makeCertificates(directory)
  const received: (string | undefined)[] = []
  const server = createServer({ cert: readFileSync(own.cert), key: readFileSync(own.key) }, ({ headers }, response) => {
    received.push(headers.authorization)
    response.end('answer')
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')

  const ask = async (trust: object) => {
    const cluster = { server: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, ...trust }
    const kubeconfig = {
      clusters: [{ name: 'a', cluster }],
      users: [{ name: 'a', user: { token: 'secret' } }],
      contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
      'current-context': 'a',
    }
    writeFileSync(`${directory}/kubeconfig`, JSON.stringify(kubeconfig))
    const options = kubernetesOptions(flagValues({ 'kubeconfig-file': [`${directory}/kubeconfig`] }))
    const { body } = await new HttpConnection(options, systemClock()).send(
      { path: '/api' },
      new AbortController().signal,
    )
    return text(body)
  }
  await expect(ask({ 'certificate-authority': unknown.ca })).rejects.toThrow(/certificate/)
  await expect(ask({ 'certificate-authority': own.ca, 'tls-server-name': 'other' })).rejects.toThrow(
    /certificate|cert's/,
  )
  expect(received).toEqual([])

  expect(await ask({ 'certificate-authority': own.ca })).toBe('answer')
  expect(await ask({ 'insecure-skip-tls-verify': true })).toBe('answer')
  expect(received).toEqual(['Bearer secret', 'Bearer secret'])
})
