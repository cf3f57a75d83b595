// Reads the network config from a local file, as people save it. A config in etcd must be strict JSON, because
// flanneld reads the same bytes.
import { readRegularFile } from '../base/own-file.ts'
import { withoutExtensions } from './json-comments.ts'

/** Returns the config without comments and trailing commas. @throws as {@link readRegularFile} */
export function readNetworkConfigFile(path: string): string {
  return withoutExtensions(readRegularFile(path, 'networkConfig'))
}
