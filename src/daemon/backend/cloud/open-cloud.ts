// Loads the client of a cloud. A node with another backend loads neither client nor its packages.

import type { CloudBackend } from '../../../config/backend-config.ts'
import type { CloudType } from '../../../config/backend-rows.ts'
import type { CloudClient, CloudClientOptions } from './cloud-client.ts'

const CLIENTS: Readonly<Record<CloudType, () => Promise<new (options: CloudClientOptions) => CloudClient>>> = {
  'aws-vpc': async () => (await import('./ec2-client.ts')).Ec2Client,
  gce: async () => (await import('./gce-client.ts')).GceClient,
}

/** Makes no call. @throws FlanneletteError `usage` for wrong variables */
export async function openCloud({ type }: CloudBackend, options: CloudClientOptions): Promise<CloudClient> {
  const Client = await CLIENTS[type]()
  return new Client(options)
}
