// The check that a node's store is lost, and not replaced yet. A second store would split the network.
import { namedFew } from '../../base/text.ts'
import type { RunOptions } from '../../config/options.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { joinNewStore, RUNS_ANOTHER_STORE } from '../../model/status/setup-remedies.ts'
import { isServing } from '../../model/status/store-health.ts'
import { setupError } from '../changes/record.ts'
import { surveyStores } from '../health/store-survey.ts'
import { STORE_SERVICE } from '../services/service.ts'
import { readTlsMaterial } from '../store/etcd/client.ts'

const STOP_MEMBER = `systemctl stop ${STORE_SERVICE}`

/** @throws FlanneletteError `setup-failed` */
export async function refuseRunningStores(options: RunOptions): Promise<void> {
  const all = await surveyStores(options, readTlsMaterial(options.etcd))
  // This host may have a member without a quorum, or the store of a command that was killed.
  const found = all.filter((probe) => interfaceWith(hostIn(probe.url)) === undefined || isServing(probe))
  const newStore = found.find(({ otherStore }) => otherStore !== undefined)
  if (newStore !== undefined && !found.some(isServing)) {
    throw setupError(
      `${hostIn(newStore.url)} ${RUNS_ANOTHER_STORE}`,
      `if that store is obsolete, stop it there with ${STOP_MEMBER}; ${joinNewStore(newStore.url, options.etcd.username)}`,
    )
  }
  const members = found.filter(({ state }) => state !== 'unreachable').map(({ url }) => hostIn(url))
  if (members.length === 0) return
  throw setupError(
    `the store of this node still responds at ${namedFew(members)}`,
    'to stay a node, use flannelette join; if the first host is lost and you have a backup, run flannelette init --restore BACKUP on a member; ' +
      `to replace the store and its CA, repeat this command after you have run on each member: ${STOP_MEMBER}`,
  )
}
