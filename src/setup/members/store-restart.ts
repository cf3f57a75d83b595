// Restarts the etcd of the first host. etcd checks the rights of a watch only when it is opened, and has no call that ends the
// watch of another client. So a deleted user reads on until its connection breaks.
import { sh, step } from '../../base/remedy.ts'
import { run } from '../../host/command.ts'
import type { Report } from '../changes/report.ts'
import { retrying } from '../etcd/client.ts'
import { STORE_DIRECTORY } from '../etcd/layout.ts'
import { STORE_SERVICE } from '../services/service.ts'
import { Systemd } from '../services/systemd.ts'
import { ETCD_START_MS } from './prepare.ts'
import { asRoot, rootOptions } from './provision.ts'

/** Longer than the 90 s after which systemd kills a service that does not stop. */
const RESTART_LIMIT_MS = 120_000

/** Ends the watches that deleted users have opened, and says where that is left to the operator. */
export async function endOpenWatches(directory: string, report: Report): Promise<void> {
  const { members } = await asRoot(rootOptions(directory), ({ cluster }) => cluster.memberList({}))
  const until = 'A watch that the removed login has opened still receives changes until'
  if (await restartStore(directory)) report.changed(`restarted ${STORE_SERVICE}, which has closed all open watches`)
  else
    report.warn(
      step(
        `${until} etcd is restarted. If etcd runs in the foreground, press Ctrl-C and start it again.`,
        sh`flannelette init`,
      ),
    )
  if (members.length === 1) return
  const restart = sh`systemctl restart ${STORE_SERVICE}`
  report.warn(
    step(`${until} its member is restarted. Restart the other members one at a time.`, restart, 'each other member'),
  )
}

/** Resolves with false if systemd does not run this store; else when the store answers again. */
async function restartStore(directory: string): Promise<boolean> {
  const systemd = new Systemd()
  if (directory !== STORE_DIRECTORY || !(await systemd.isRunning(STORE_SERVICE))) return false
  await run(['systemctl', 'restart', systemd.label(STORE_SERVICE)], { timeoutMs: RESTART_LIMIT_MS })
  const root = rootOptions(directory)
  await retrying(ETCD_START_MS, undefined, () => asRoot(root, ({ kv }) => kv.range({ key: Buffer.from('/') })))
  return true
}
