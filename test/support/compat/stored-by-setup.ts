// The checks that this build opens what `init`, `join` and `add-member` have stored. The keys of the samples belong to a
// network that lived for one test. No check reads a clock, so the samples stay good when their certificates expire.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import type { Etcd3 } from 'etcd3'
import { expect } from 'vitest'
import { parse as parseYaml } from 'yaml'
import { formatPrefix } from '../../../dataplane/index.ts'
import { unitStartOf } from '../../../src/cli/start-flags.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { parseSubnetKey } from '../../../src/model/lease/flannel-json.ts'
import { formatLeaseFile, parseLeaseFile } from '../../../src/model/lease/lease-file.ts'
import { NodeOptions } from '../../../src/setup/changes/node-options.ts'
import { readAroundBlock } from '../../../src/setup/changes/options-block.ts'
import { type HostChange, SetupRecord } from '../../../src/setup/changes/record.ts'
import { clientIdentity } from '../../../src/setup/etcd/client-identity.ts'
import { readStoreRecord, STORE_DIRECTORY, storePaths } from '../../../src/setup/etcd/layout.ts'
import { memberConfig } from '../../../src/setup/etcd/member-config.ts'
import { createAccounts, readNodePassword } from '../../../src/setup/logins/accounts.ts'
import { parseToken, pinOf } from '../../../src/setup/logins/token.ts'
import { readJoinLine } from '../../../src/setup/members/provision.ts'
import type { Files, FormatCheck } from './format-check.ts'

/** The line that the operator had in the environment file before `join`. */
export const OPERATOR_LINE = 'FLANNELETTE_OPTS="--source-ports 4"\n'

export const SETUP_CHECKS = {
  'store of `init`': (files, directory) => {
    const record = readStoreRecord(directory)
    expect({ version: 1, ...record }).toMatchObject(JSON.parse(files['store.json']!))
    expectMember(files, record.address, record.port)
    expect(clientIdentity(record.clientSeed)).toEqual({
      certPem: files['member/client.pem'],
      keyPem: files['client.key'],
    })
    expect(new X509Certificate(files['ca.pem']!).checkPrivateKey(createPrivateKey(files['ca.key']!))).toBe(true)
    const { address, token } = readJoinLine(directory)
    expect(files['printed token']).toContain(`join ${address} --token ${token}`)
  },
  token: (files) => {
    const { pin, seed, secret } = parseToken(files.token!)
    expect(pin).toBe(pinOf(files['ca.pem']!))
    expect(clientIdentity(seed).certPem).toBe(files['client.pem'])
    expect(secret).toBe(JSON.parse(files['store.json']!).joinPassword)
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
    const range = async ({ key }: { key: Buffer }) => ({ kvs: [{ value: Buffer.from(keys[`${key}`]!) }] })
    expect(Object.values(keys)).toContain(await readNodePassword({ kv: { range } } as unknown as Etcd3))
    // `upgradeStore` adds rights to an existing store, and takes none away.
    const granted = await rolesOfNewStore()
    for (const [role, rights] of Object.entries(roles)) expect(granted[role]).toEqual(expect.arrayContaining(rights))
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
  // The keeper of the member writes this setting.
  stored['client-transport-security']['client-cert-auth'] = false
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
  expect(fileAt(paths.clientCertificate)).toContain('BEGIN CERTIFICATE')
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

/** Resolves with the rights that this build grants to a new store, sorted, by role. */
async function rolesOfNewStore(): Promise<Record<string, string[]>> {
  const roles: Record<string, string[]> = {}
  const ignore = async () => {}
  const roleGrantPermission = async ({ name, perm }: { name: string; perm: Permission }) => {
    roles[name] = [...(roles[name] ?? []), permissionText(perm)].sort()
  }
  const withoutRoles = { roleList: async () => ({ roles: [] }), roleGet: async () => ({ perm: [] }) }
  const auth = {
    ...withoutRoles,
    roleAdd: ignore,
    userAdd: ignore,
    userGrantRole: ignore,
    authEnable: ignore,
    roleGrantPermission,
  }
  const record = { address: '', port: 0, clientSeed: '', rootPassword: '', joinPassword: '' }
  await createAccounts({ auth, kv: { put: ignore } } as unknown as Etcd3, record)
  return roles
}
