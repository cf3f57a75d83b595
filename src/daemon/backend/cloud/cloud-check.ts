// Tries the cloud of a new config without changing it.
import type { CloudBackend } from '../../../config/backend-config.ts'
import { type CloudClientOptions, CloudError } from './cloud-client.ts'
import { openCloud } from './open-cloud.ts'

/** Reads the route tables, which proves metadata service, keys and the right to read. @throws CloudError */
export async function checkCloud(
  backend: CloudBackend,
  address: string,
  tools: Pick<CloudClientOptions, 'environment' | 'clock'>,
): Promise<void> {
  const done = new AbortController()
  try {
    const client = await openCloud(backend, { ...tools, signal: done.signal })
    const { blocker } = await client.read(address)
    if (blocker !== null && client.enableForwarding === undefined) throw new CloudError(blocker)
  } finally {
    done.abort()
  }
}
