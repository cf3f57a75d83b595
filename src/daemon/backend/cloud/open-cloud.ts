// Loads the client of a cloud. A node with another backend loads neither client nor its packages.
import type { CloudBackend } from '../../../config/backend-config.ts'
import type { CloudClient, CloudClientOptions } from './cloud-client.ts'

/** Makes no call. @throws FlanneletteError `usage` for wrong variables */
export async function openCloud({ type }: CloudBackend, options: CloudClientOptions): Promise<CloudClient> {
  if (type === 'gce') {
    const { GceClient } = await import('./gce-client.ts')
    return new GceClient(options)
  }
  const { Ec2Client } = await import('./ec2-client.ts')
  return new Ec2Client(options)
}
