// The package refuses an upgrade from a release before 0.12.0, and on a network that still shares a login.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { attempt } from '../../../../src/host/command.ts'
import { KnownMembers } from '../../../../src/model/state/store-members.ts'
import { sharedIdentity } from '../../../../src/setup/etcd/client-identity.ts'
import { rootIdentity } from '../../../../src/setup/logins/authorities.ts'
import { newTrust, trustedClients } from '../../../../src/setup/logins/trust.ts'
import { relocatedScript } from '../../../support/compat/relocated-script.ts'
import { samplesOf } from '../../../support/compat/samples.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

const RECORD = { address: '192.0.2.1', port: 2479, rootPassword: 'secret' }
const SHARED = sharedIdentity('seed').certPem
const OWN = rootIdentity(RECORD).certPem
const RETIRED = newTrust(RECORD, false)
const SHARING = { ...RETIRED, sharedCertificate: SHARED }
const { 'first/setup.json': FIRST = '', 'joined/setup.json': JOINED = '' } = samplesOf('setup record').at(-1)!.files

/** By default, a host of 0.12.0 that has joined a network with own logins. */
function hostWith({ setup = JOINED, certificate = OWN, ofNode = RETIRED, ofMember = RETIRED } = {}): string {
  const root = temporaryDirectory()
  const files = {
    'etc/flannelette/setup.json': setup,
    'etc/flannelette/client.pem': certificate,
    'var/lib/flannelette-etcd/member/client.pem': trustedClients(ofMember),
    'var/lib/flannelette/store-members.json': '',
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(`${root}/${path}`), { recursive: true })
    writeFileSync(`${root}/${path}`, text)
  }
  new KnownMembers(`${root}/var/lib/flannelette`).write({ trust: ofNode })
  return root
}

/** Resolves with whether the script refuses. A refusal must name the release to run first. */
async function refuses(root: string, ...words: string[]): Promise<boolean> {
  const script = relocatedScript(`${ROOT}/src/build/package/debian/preinst`, root)
  const { exitCode, stderr } = await attempt(['sh', '-c', script, 'preinst', ...words])
  expect(stderr).toMatch(exitCode === 0 ? /^$/ : /(to|Run) 0\.12\.0/)
  return exitCode !== 0
}

test.each([
  ['0.2.0', true],
  ['0.10.0', true],
  ['0.11.0', true],
  ['0.12.0~dev', true],
  ['0.12.0-dev', true],
  ['0.12.0', false],
  ['0.13.0~dev', false],
  ['0.100.0', false],
  ['1.0.0', false],
])('whether an upgrade from %s is refused: %s', async (version, expected) => {
  expect(await refuses(temporaryDirectory(), 'upgrade', version)).toBe(expected)
})

test.each([
  ['a node that has yet to get its own login', { certificate: SHARED }, true],
  ['a node whose network waits for other nodes', { ofNode: SHARING }, true],
  ['a first host whose member trusts the shared certificate', { setup: FIRST, ofMember: SHARING }, true],
  ['a node with its own login', {}, false],
  ['a first host that has retired the shared login', { setup: FIRST }, false],
  ['a node that has kept the store of an earlier network', { ofMember: SHARING }, false],
  ['a host that has left its network', { setup: '', ofNode: SHARING, ofMember: SHARING }, false],
])('whether 0.12.0 is refused on %s, also after a removal', async (_, host, expected) => {
  const root = hostWith(host)
  expect(await refuses(root, 'upgrade', '0.12.0')).toBe(expected)
  expect(await refuses(root, 'install', '0.12.0')).toBe(expected)
})

test('a first installation is never refused, and neither is one after the removal of an old release', async () => {
  expect(await refuses(hostWith({ certificate: SHARED }), 'install')).toBe(false)
  expect(await refuses(temporaryDirectory(), 'install', '0.11.0')).toBe(false)
})
