// Reads the network config from a local file, as people save it. A config in etcd must be strict JSON, because
// flanneld reads the same bytes.
import { repairJson } from '../base/json-repair.ts'
import { readRegularFile } from '../base/own-file.ts'

/** Returns the config as strict JSON wherever its meaning is sure. @throws as {@link readRegularFile} */
export function readNetworkConfigFile(path: string): string {
  return repairJson(readRegularFile(path, 'networkConfig')).text
}
