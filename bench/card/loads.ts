// The loads of the benchmark of slow cards. Beside each of them, a small datagram leaves every 20 ms and measures the delay.

export interface Load {
  /** The rate of the card. */
  readonly megabits: number
  /** TCP uploads with CUBIC, which go to so many `peers` in turn. Default: none, and one peer. */
  readonly uploads?: number
  readonly peers?: number
  /** Uploads that do not use the tunnel. */
  readonly otherUploads?: number
  /** Mbit/s of a steady stream of UDP. */
  readonly flood?: number
  /** Mbit/s of a video over UDP, with 30 frames a second and a key frame of five times the size in each second. */
  readonly video?: number
  /** Mbit/s of datagrams that are each a flow of their own, as from a scanner. */
  readonly scan?: number
  /** So many clients in the pod connect, upload 12 kB, and begin again. */
  readonly posters?: number
  /** So many clients at the peer fetch `replyBytes` over and over, with `pauseMs` between two requests. */
  readonly clients?: number
  readonly replyBytes?: number
  readonly pauseMs?: number
}

export const LOADS: Readonly<Record<string, Load>> = {
  'peers-50': { megabits: 20, uploads: 50, peers: 50 },
  'peers-250': { megabits: 20, uploads: 250, peers: 250 },
  flood: { megabits: 20, uploads: 1, flood: 24, clients: 1, replyBytes: 50_000, pauseMs: 200 },
  'video-4': { megabits: 10, uploads: 4, video: 1 },
  'video-40': { megabits: 10, uploads: 40, video: 1 },
  'video-40-fast': { megabits: 100, uploads: 40, video: 1 },
  'uploads-4-slow': { megabits: 20, uploads: 4 },
  'uploads-1': { megabits: 100, uploads: 1 },
  'uploads-4': { megabits: 100, uploads: 4 },
  requests: { megabits: 100, uploads: 4, clients: 4, replyBytes: 1000 },
  'requests-gigabit': { megabits: 1000, uploads: 4, clients: 4, replyBytes: 1000 },
  'flood-alone': { megabits: 100, flood: 200 },
  'other-traffic': { megabits: 100, uploads: 1, otherUploads: 1 },
  scan: { megabits: 4, uploads: 2, scan: 4.4 },
  posters: { megabits: 4, uploads: 2, posters: 40 },
  'clients-64': { megabits: 100, clients: 64, replyBytes: 100_000 },
}

/** Returns the load with that name, or the one that a text such as `megabits=5,uploads=8` describes. */
export function loadOf(text: string): Load {
  const fields = text.split(',').map((field) => field.split('='))
  const load = LOADS[text] ?? Object.fromEntries(fields.map(([name, value]) => [name, Number(value)]))
  if (!(load.megabits > 0)) throw new Error(`${text} is none of ${Object.keys(LOADS).join(', ')}, and sets no megabits`)
  return load
}
