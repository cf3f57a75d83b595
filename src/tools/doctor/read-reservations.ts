// Reads which addresses host-local has reserved: in its default directory, and where a CNI config of the flannel plugin says.
import { join } from 'node:path'
import { isJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { readRegularFile } from '../../base/own-file.ts'
import { isCniConfigName, isFlannelPlugin, pluginsIn } from '../../host/cni-config.ts'
import { bridgeOf, HOST_LOCAL_DIRECTORY, namesIn, reservationFolder } from '../../host/reservations.ts'

export interface ReservationFolder {
  readonly path: string
  /** Names of its files. */
  readonly names: readonly string[]
  /** False if the delegate attaches its pods to no bridge, so that they cannot be counted. */
  readonly usesBridge: boolean
}

/** @throws Error of readdir(3) for a folder of reservations */
export function readReservations(cniDirectory: string, standard = HOST_LOCAL_DIRECTORY): ReservationFolder[] {
  const usesBridge = new Map(namesIn(standard).map((name) => [join(standard, name), true]))
  for (const file of namesIn(cniDirectory).filter(isCniConfigName)) {
    // The check `cni-order` reports a config that cannot be read.
    const text = orNull(() => readRegularFile(join(cniDirectory, file), 'cniInput')) ?? ''
    for (const { name, type, ipam, delegate } of pluginsIn(text)) {
      const path = isFlannelPlugin(type) ? reservationFolder(String(name), ipam) : null
      if (path !== null) usesBridge.set(path, bridgeOf(isJsonObject(delegate) ? delegate : {}) !== null)
    }
  }
  return [...usesBridge].map(([path, bridged]) => ({ path, names: namesIn(path), usesBridge: bridged }))
}
