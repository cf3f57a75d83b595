// The addresses of a site (site.ts). Peers are numbered from 0.

export const MAX_PEERS = 250
export const NODE_ADDRESS = '192.0.2.1'
export const POD_ADDRESS = '10.244.1.2'

export const underlayOf = (peer: number): string => `192.0.2.${peer + 2}`
export const subnetOf = (peer: number): string => `10.244.${peer + 2}.0`
export const macOf = (peer: number): string => `02:00:00:00:00:${(peer + 2).toString(16).padStart(2, '0')}`
/** The MAC of the one card that all peers share. */
export const PEERS_MAC = macOf(MAX_PEERS)
