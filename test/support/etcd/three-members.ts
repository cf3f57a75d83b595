// A store of `init` with three members on loopback addresses.

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { retrying } from '../../../src/base/poll.ts'
import { httpsUrl, storePaths } from '../../../src/setup/etcd/layout.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { addMember } from '../../../src/setup/members/add-member.ts'
import { promoteMember, responds } from '../../../src/setup/members/membership.ts'
import { prepareStore } from '../../../src/setup/members/prepare.ts'
import { provideJoinToken, readJoinAddress } from '../../../src/setup/members/provision.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { WAIT_LIMIT_MS } from '../until.ts'
import { CONFIG } from './etcd-network.ts'
import { type EtcdVersion, etcdFolder } from './etcd-versions.ts'
import { startKeeper } from './keeper.ts'
import { freeStorePort, MemberProcess, provisionWhenUp } from './own-store.ts'

const PATIENCE = { interval: 200 }

const programOf = (version: EtcdVersion): string => `${etcdFolder(version)}/etcd`

/** The members have 127.0.0.1 to 127.0.0.3. Call inside a test. */
export async function threeMembers(version: EtcdVersion) {
  const files = temporaryDirectory()
  const directory = `${files}/first`
  const port = await freeStorePort()
  await prepareStore({ directory, etcd: programOf(version), addresses: ['127.0.0.1'], port, clock: systemClock() })
  const root = rootOptions(directory)
  const { shortcut: _, ...throughGate } = root

  const start = (home: string, address: string) => {
    shareLoopback(home, address)
    const process = new MemberProcess(home, undefined, programOf(version))
    const url = httpsUrl(address, port)
    const serves = () => expect.poll(() => responds(throughGate, [url]), PATIENCE).toBe(true)
    const restart = async (next: EtcdVersion): Promise<void> => {
      await process.stop()
      process.start(programOf(next))
      await serves()
    }
    const keep = () =>
      startKeeper(
        home,
        () => process.restart(),
        () => throughGate,
      )
    return { home, url, process, serves, restart, keep }
  }
  const add = async (address: string) => {
    const home = `${files}/${address}`
    const id = await addMember({ directory, home, address, target: home }, systemClock())
    const member = start(home, address)
    const keeper = member.keep()
    await retrying({ clock: systemClock() }, WAIT_LIMIT_MS, () => promoteMember(root, id))
    await member.serves()
    return { ...member, keeper }
  }

  const first = start(directory, '127.0.0.1')
  await provisionWhenUp(directory, expect.unreachable, CONFIG)
  const line = { address: readJoinAddress(directory), token: (await provideJoinToken(directory))!.text }
  const keeper = first.keep()
  await first.serves()
  return {
    directory,
    root,
    line,
    first: { ...first, keeper },
    second: await add('127.0.0.2'),
    third: await add('127.0.0.3'),
  }
}

/** Lets the member listen only on its address. Without the strict check, etcd does not wait 5 s before each new member. */
function shareLoopback(home: string, address: string): void {
  const { config } = storePaths(home)
  const text = readFileSync(config, 'utf8')
    .replaceAll('0.0.0.0', address)
    .replace(/(?<=^listen-client-urls: .*)127.0.0.1/m, address)
  writeFileSync(config, `${text}strict-reconfig-check: false\n`)
}
