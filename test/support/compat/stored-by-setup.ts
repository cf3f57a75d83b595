// The checks that this build opens what `init`, `join` and `add-member` have stored. The keys of the samples belong to a
// network that lived for one test. No check reads a clock, so the samples stay good when their certificates expire.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { parse as parseYaml } from 'yaml'
import { formatPrefix } from '../../../dataplane/index.ts'
import { unitStartOf } from '../../../src/cli/start-flags.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { parseSubnetKey } from '../../../src/model/lease/flannel-json.ts'
import { formatLeaseFile, parseLeaseFile } from '../../../src/model/lease/lease-file.ts'
import { writtenTrust } from '../../../src/model/state/store-trust.ts'
import { NodeOptions } from '../../../src/setup/changes/node-options.ts'
import { readAroundBlock } from '../../../src/setup/changes/options-block.ts'
import { type HostChange, SetupRecord } from '../../../src/setup/changes/record.ts'
import { sharedIdentity } from '../../../src/setup/etcd/client-identity.ts'
import { readStoreRecord, STORE_DIRECTORY, storePaths, writeStoreRecord } from '../../../src/setup/etcd/layout.ts'
import { memberConfig } from '../../../src/setup/etcd/member-config.ts'
import { NETWORK_READS } from '../../../src/setup/logins/accounts.ts'
import { authorityCertificates } from '../../../src/setup/logins/authorities.ts'
import { rootIdentityFor, trustsSharedCertificate } from '../../../src/setup/logins/root-login.ts'
import { parseToken, pinOf } from '../../../src/setup/logins/token.ts'
import { readAppliedTrust, trustedClients } from '../../../src/setup/logins/trust.ts'
import { readJoinAddress } from '../../../src/setup/members/provision.ts'
import type { Files, FormatCheck } from './format-check.ts'

/** The line that the operator had in the environment file before `join`. */
export const OPERATOR_LINE = 'FLANNELETTE_OPTS="--source-ports 4"\n'

export const SETUP_CHECKS = {
  'store of `init`': (files, directory) => {
    const record = readStoreRecord(directory)
    const { shared, ...own } = record
    expect({ version: shared === undefined ? 2 : 1, ...own, ...shared }).toEqual(JSON.parse(files['store.json']!))
    expectMember(files, record.address, record.port)
    expect(new X509Certificate(files['ca.pem']!).checkPrivateKey(createPrivateKey(files['ca.key']!))).toBe(true)
    expect(files['printed token']).toContain(`join ${readJoinAddress(directory)} --token `)
    expect(parseToken(files['printed token']!).pin).toBe(pinOf(files['ca.pem']!))
    expect(trustsSharedCertificate(record, directory)).toBe(shared !== undefined)
    if (shared === undefined) {
      const trust = readAppliedTrust(directory)!
      expect(writtenTrust(trust)).toEqual(JSON.parse(files['member/trust.json']!))
      expect(trustedClients(trust)).toBe(files['member/client.pem'])
      expect(authorityCertificates(record, trust.tokenEpoch)).toBe(trust.authorities)
      expect(rootIdentityFor(record, directory)).toEqual({ certPem: files['client.pem'], keyPem: files['client.key'] })
    } else {
      const identity = { certPem: files['member/client.pem'], keyPem: files['client.key'] }
      expect([sharedIdentity(shared.clientSeed), rootIdentityFor(record, directory)]).toEqual([identity, identity])
    }
    // The first host may go back to the release, so the record keeps its version.
    writeStoreRecord(directory, record)
    expect(JSON.parse(readFileSync(storePaths(directory).record, 'utf8'))).toEqual(JSON.parse(files['store.json']!))
  },
  'data of etcd': async (files) => {
    const { keys, roles } = JSON.parse(files['etcd.json']!) as { keys: Files; roles: Record<string, string[]> }
    expect(formatPrefix(parseNetworkConfig(keys['/coreos.com/network/config']!).ipv4!.network)).toBe('10.244.0.0/16')
    const leases = Object.entries(keys).filter(([key]) => key.includes('/subnets/'))
    expect(leases).toHaveLength(2)
    for (const [key, value] of leases) {
      const { lease } = parseLeaseFile(parseSubnetKey(key)!, value)
      expect(JSON.parse(formatLeaseFile(lease).split('\n')[0]!)).toEqual(JSON.parse(value))
    }
    // With its own login a node reads all that it has read.
    const reads = NETWORK_READS.map(([permType, { from, to }]) =>
      permissionText({ permType, key: Buffer.from(from), range_end: Buffer.from(to ?? '') }),
    )
    expect(reads).toEqual(
      expect.arrayContaining((roles.node ?? roles.invited!).filter((right) => right.startsWith('READ '))),
    )
  },
  'folder of `add-member`': (files) => expectMember(files, '192.0.2.3', 2479),
  'setup record': async (files, directory) => {
    for (const [name, text] of Object.entries(files)) {
      const { role, manager, changes } = JSON.parse(text)
      const record = SetupRecord.read(join(directory, name))!
      const undone: HostChange[] = []
      await record.undo('all', async (change) => void undone.unshift(change))
      expect(record.kind).toEqual({ role, manager })
      expect(undone).toEqual(changes)
    }
  },
  'options block': (files, directory) => {
    const path = join(directory, 'flannelette')
    expect(readAroundBlock(path).outside).toBe(OPERATOR_LINE)
    const stored = [...files.flannelette!.matchAll(/^(\w+)='(.*)'$/gm)].map(([, source, value]) => ({ source, value }))
    const { values } = new NodeOptions(unitStartOf, path).start
    const used = values.settings.map(({ source, flag }) => ({ source, value: values.last(flag.name)?.text }))
    expect(stored.map(({ source }) => source)).toContain('FLANNELETTE_ETCD_PASSWORD')
    expect(used).toEqual(expect.arrayContaining(stored))
  },
} satisfies Record<string, FormatCheck>

/** The member has each file that this build would name in its config, and a certificate of the CA for its key and address. */
function expectMember(files: Files, address: string, port: number): void {
  const fileAt = (path: string) => files[path.slice(`${STORE_DIRECTORY}/`.length)]!
  const paths = storePaths(STORE_DIRECTORY)
  const stored = parseYaml(fileAt(paths.config))
  const written = parseYaml(memberConfig({ directory: STORE_DIRECTORY, address, port }))
  // The keeper of the member writes these settings.
  Object.assign(stored['client-transport-security'], { 'client-cert-auth': false, 'trusted-ca-file': paths.memberCa })
  for (const key of [
    'name',
    'data-dir',
    'advertise-client-urls',
    'client-transport-security',
    'peer-transport-security',
  ]) {
    expect(written[key], key).toEqual(stored[key])
  }
  const certificate = new X509Certificate(fileAt(paths.memberChain))
  expect(certificate.verify(new X509Certificate(fileAt(paths.memberCa)).publicKey)).toBe(true)
  expect(certificate.checkPrivateKey(createPrivateKey(fileAt(paths.memberKey)))).toBe(true)
  expect(certificate.checkIP(address)).toBe(address)
  expect(fileAt(paths.trustedClients)).toContain('BEGIN CERTIFICATE')
}

interface Permission {
  readonly permType: string
  readonly key: Buffer
  readonly range_end: Buffer
}

/** Returns a right as the sample has it. */
export function permissionText({ permType, key, range_end }: Permission): string {
  return `${permType.toUpperCase()} ${key} ${range_end}`.trim()
}
