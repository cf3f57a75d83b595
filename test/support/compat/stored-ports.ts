// The checks that this build opens what began with version 0.11.0: the records of ports that other programs have, the endpoints
// of peers behind NAT, and the steps of a remedy in the status file.
import { join } from 'node:path'
import { expect } from 'vitest'
import { stepsOf } from '../../../src/base/remedy.ts'
import { withSteps } from '../../../src/base/remedy-json.ts'
import { EndpointsFile } from '../../../src/daemon/backend/wireguard/known-endpoints.ts'
import { readStatusFile } from '../../../src/model/instances/status-source.ts'
import { PORT_HOLDER_FILE, readRecordedHolder } from '../../../src/model/names/name-files.ts'
import { readBusyPort } from '../../../src/model/state/busy-port.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { FormatCheck } from './format-check.ts'

export const ENDPOINTS = 'endpoints-flannel-wg.json'
export const PORT_HOLDER = 'var/lib/flannelette-names/port-holder.json'

export const PORT_CHECKS = {
  status: (files, directory) => {
    const stored = JSON.parse(files['status.json']!)
    const status = readStatusFile(directory)
    expect(withSteps(status)).toEqual(stored)
    const { remedy } = status.conditions!.find(({ code }) => code === 'tunnel-port-busy')!
    expect(stepsOf(remedy).map(({ command }) => command)).toContainEqual(expect.stringContaining('network set'))
  },
  'port that a change waits for': (files, directory) => {
    const { port, holder, assignments } = readBusyPort(directory)!
    const read = { Version: 1, Port: port, Holder: holder, Assignments: assignments }
    expect(read).toEqual(JSON.parse(files['busy-port.json']!))
    expect([holder, assignments.length]).toEqual([expect.any(String), 2])
  },
  'endpoints of WireGuard peers': (files, directory) => {
    const log = new RecordingLog()
    const Peers = [...new EndpointsFile(directory, 'flannel-wg', log).read()].map(([key, { leased, heardFrom }]) => ({
      PublicKey: key,
      Leased: leased,
      HeardFrom: heardFrom,
    }))
    expect({ Version: 1, Peers }).toEqual(JSON.parse(files[ENDPOINTS]!))
    expect([Peers.length, log.lines]).toEqual([1, []])
  },
  'holder of port 53': (files, hostRoot) => {
    const holder = readRecordedHolder(join(hostRoot, PORT_HOLDER_FILE))
    expect(holder).toEqual(JSON.parse(files[PORT_HOLDER]!))
    expect(holder).toMatchObject({ program: 'dnsmasq', isOnAllAddresses: true })
  },
} satisfies Record<string, FormatCheck>
