// `flannelette init --only-member`: lets the first host continue a store that has lost its quorum, as its only member.

import { rmSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { retrying } from '../../base/poll.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import { exclusively, SetupRecord, setupError } from '../changes/record.ts'
import { readStoreRecord, STORE_DIRECTORY, storePaths, writePrivateFile } from '../etcd/layout.ts'
import { etcdArguments, readMemberConfig } from '../etcd/member-config.ts'
import { publishMembers, readMembers } from '../etcd/member-keys.ts'
import { startEtcd } from '../etcd/process.ts'
import { rootOptions } from '../logins/root-login.ts'
import type { SetupRequest } from '../node/host-setup.ts'
import { STORE_SERVICE } from '../services/service.ts'
import { serviceManager } from '../services/service-manager.ts'
import { refuseReplacedHost } from './member-host.ts'
import { responds } from './membership.ts'
import { ETCD_START_MS, findEtcd } from './prepare.ts'

/**
 * Returns the path of a configuration with which etcd forgets the other members. It is a file of its own: in the member's
 * file the setting would remove the members at each start.
 */
export function writeAloneConfig(directory: string): string {
  const { config, aloneConfig } = storePaths(directory)
  writePrivateFile(aloneConfig, `${readOwnFile(config)}force-new-cluster: true\n`)
  return aloneConfig
}

/** The usual `init` follows, and starts the member again. @throws FlanneletteError `usage`, `setup-failed`, `interrupted` */
export function becomeOnlyMember(request: SetupRequest, agrees: (question: string) => Promise<boolean>) {
  const { report, clock } = request
  const { withEtcd } = request.transport
  return exclusively(async (): Promise<void> => {
    readStoreRecord(STORE_DIRECTORY)
    await refuseReplacedHost()
    const record = SetupRecord.read()
    const root = rootOptions(STORE_DIRECTORY)
    const own = readMemberConfig(STORE_DIRECTORY).address
    const stateDirectory = record?.find('node')?.target
    const known = stateDirectory === undefined ? [] : new KnownMembers(stateDirectory).read().members
    const working = await withEtcd({ ...root, endpoints: [...root.endpoints, ...known] }, readMembers).catch(() => null)
    if (working?.length === 1 && (await responds(root, root.endpoints)))
      return report.note('this host is already the only member')
    if (working !== null) {
      const remove = step('Remove a member that is lost.', sh`flannelette remove-node ${placeholder('NAME')}`)
      throw setupError('the store has its quorum', steps('Omit --only-member.', remove))
    }
    const others = known.map(hostIn).filter((address) => address !== own)
    const question = `This will remove all other members from the store, and lose the changes that only they have. Go on?`
    if (!(await agrees(question))) throw new FlanneletteError('interrupted', 'nothing was changed')
    await serviceManager(record?.kind.manager ?? 'foreground', clock).stop(STORE_SERVICE)
    const { member, aloneConfig } = storePaths(STORE_DIRECTORY)
    const server = startEtcd(etcdArguments(findEtcd(), writeAloneConfig(STORE_DIRECTORY)), member)
    try {
      await retrying(request, ETCD_START_MS, () => server.call(() => withEtcd(root, publishMembers)))
    } finally {
      await server.stop()
      rmSync(aloneConfig, { force: true })
    }
    report.changed('made this host the only member of the store')
    const hosts = others.length === 0 ? 'each host that had a member' : namedFew(others)
    const sentence = 'Two of the removed members could form a second store. Delete each member before it starts again.'
    report.warn(step(sentence, sh`flannelette leave --member-only --force`, hosts))
  })
}
