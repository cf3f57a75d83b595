// The rights of one host and of a token, for tests in memory.
import type { Rights } from '../../../src/gate/rights.ts'
import { NETWORK_READS } from '../../../src/setup/logins/accounts.ts'

export const NETWORK = '/coreos.com/network'
export const OWN_LEASE = `${NETWORK}/subnets/10.244.1.0-24`
export const OWN_NAME = `${NETWORK}/names/10.244.1.0-24`
export const OTHER_LEASE = `${NETWORK}/subnets/10.244.2.0-24`
export const HOST_USER = 'flannelette-host-a@10.244.1.0-24'
export const LEASE_VALUE =
  '{"PublicIP":"192.0.2.1","PublicIPv6":null,"BackendType":"vxlan","BackendData":{"VNI":1,"VtepMAC":"02:00:00:00:00:01"}}'

export const TOKEN: Rights = { readable: NETWORK_READS.map(([, range]) => range), host: null }
export const HOST: Rights = { ...TOKEN, host: { user: HOST_USER, leaseKeys: [OWN_LEASE], nameKeys: [OWN_NAME] } }
