// Explains why etcd has no network config. The error contains what flanneld's does not: the key, the API, and a config
// under a similar key.
import { FlanneletteError } from '../../../base/errors.ts'
import { FIRST_HOST, placeholder, sh, step } from '../../../base/remedy.ts'
import { nameOperand } from '../../../base/shell-command.ts'
import { shellWord } from '../../../base/text.ts'
import { type EtcdOptions, etcdctlCommand, keyUnder, migrateCommandLine } from '../../../config/etcd-options.ts'
import { type EtcdCalls, inBytes } from './calls.ts'

export async function missingConfigError(etcd: EtcdOptions, calls: EtcdCalls): Promise<FlanneletteError> {
  const key = keyUnder(etcd.prefix, 'config')
  if (await calls.hasV2Config()) {
    const found = `etcd has the network config ${key} only in its v2 API, which flannel used up to 0.17`
    const remedy = step('Copy the config and the leases to v3.', migrateCommandLine(etcd))
    return new FlanneletteError('config-missing', found, { remedy, retryable: true })
  }
  const message = `there is no network config at ${key} in etcd's v3 API${await similarKey(etcd.prefix, calls)}`
  if (etcd.setupRole !== undefined) {
    // A node may not write the key, and the example below would be another network.
    const restore = sh`. /var/lib/flannelette-etcd/etcdctl.env && etcdctl put ${key} ${placeholder('TEXT')}`
    const remedy = step(
      'Write the config again. Take TEXT from the field "Config" in lease.json on any node.',
      restore,
      FIRST_HOST,
    )
    return new FlanneletteError('config-missing', message, { remedy, retryable: true })
  }
  const example = `{"Network": "10.244.0.0/16", "Backend": {"Type": "vxlan"}}`
  const put = etcdctlCommand(etcd, 'put', ...nameOperand(key), example)
  const remedy = step('Write a network config, for example with this command.', sh`ETCDCTL_API=3 ${put}`)
  return new FlanneletteError('config-missing', message, { remedy, retryable: true })
}

/** Returns a hint at a config one level too high, or with the other use of a leading slash; empty without one. */
async function similarKey(prefix: string, calls: EtcdCalls): Promise<string> {
  if (await holdsJson(prefix, calls)) return ` (but ${prefix} itself holds JSON: move it to that key)`
  const other = prefix.startsWith('/') ? prefix.slice(1) : `/${prefix}`
  const key = keyUnder(other, 'config')
  if (await holdsJson(key, calls)) return ` (but ${key} holds JSON: to use it, set --etcd-prefix ${shellWord(other)})`
  return ''
}

async function holdsJson(key: string, calls: EtcdCalls): Promise<boolean> {
  if (key === '') return false
  try {
    const { pairs } = await calls.range({ from: inBytes(key), to: null })
    return pairs[0]?.value.trim().startsWith('{') === true
  } catch {
    // The response only adds a hint, and a user without rights on that key gets none.
    return false
  }
}
