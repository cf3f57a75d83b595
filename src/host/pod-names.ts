// The names of pods and containers, from the files of their runtimes. No runtime is asked: it may hang on a broken node,
// and a question starts a Docker that systemd activates by its socket.
import { join } from 'node:path'
import { isJsonObject, type JsonObject } from '../base/json-object.ts'
import { orNull } from '../base/or-null.ts'
import { readRegularFile } from '../base/own-file.ts'
import { namesIn } from './reservations.ts'

export interface PodNames {
  /** By the host's end of the veth pair. */
  readonly byPort: ReadonlyMap<string, string>
  /** By the path of the network namespace. */
  readonly byNetns: ReadonlyMap<string, string>
}

type Entry = [key: string, name: string]

/** libcni keeps the arguments and the result of each ADD here, for containerd, CRI-O and k3s alike. */
const CNI_RESULTS = '/var/lib/cni/results'
const DOCKER_SETTINGS = '/etc/docker/daemon.json'
const DOCKER_DATA = '/var/lib/docker'
const PODMAN_STORAGE = '/var/lib/containers/storage'
/** The names that the runtimes allow, with the namespace of Kubernetes before a slash. They are safe in a command line. */
const VALID_NAME = /^(?:\w[\w.-]{0,62}\/)?\w[\w.-]{0,252}$/

export function isPodName(name: unknown): name is string {
  return typeof name === 'string' && VALID_NAME.test(name)
}

/** Leaves out what it cannot read. `root` is the root directory of the host. */
export function readPodNames(root = '/'): PodNames {
  const ofEngines = [...dockerNames(root), ...podmanNames(root)]
  return {
    byPort: new Map(pathsIn(join(root, CNI_RESULTS)).flatMap(cniNames)),
    byNetns: new Map(ofEngines.map(([netns, name]) => [netns.replace(/^\/var\/run\//, '/run/'), name])),
  }
}

function cniNames(file: string): Entry[] {
  const { cniArgs, result } = fieldsOf(readJson(file))
  const args = new Map(itemsOf(cniArgs).map((pair) => [itemsOf(pair)[0], itemsOf(pair)[1]]))
  const namespace = args.get('K8S_POD_NAMESPACE')
  const pod = args.get('K8S_POD_NAME')
  if (!isPodName(namespace) || !isPodName(pod)) return []
  // Podman with CNI gives the container's name in both arguments, and no UID.
  const name = namespace === pod && !args.has('K8S_POD_UID') ? pod : `${namespace}/${pod}`
  const interfaces = itemsOf(fieldsOf(result).interfaces).map(fieldsOf)
  return interfaces.filter(({ sandbox }) => !sandbox).flatMap((link) => entry(link.name, name))
}

function dockerNames(root: string): Entry[] {
  const dataRoot = fieldsOf(readJson(join(root, DOCKER_SETTINGS)))['data-root']
  const containers = join(root, typeof dataRoot === 'string' && dataRoot !== '' ? dataRoot : DOCKER_DATA, 'containers')
  return pathsIn(containers).flatMap((folder) => {
    const { Name, NetworkSettings } = fieldsOf(readJson(join(folder, 'config.v2.json')))
    return typeof Name === 'string' ? entry(fieldsOf(NetworkSettings).SandboxKey, Name.replace(/^\//, '')) : []
  })
}

/** Each storage driver has a folder. Containers of `podman run --rm` are in its second list. */
function podmanNames(root: string): Entry[] {
  const folders = pathsIn(join(root, PODMAN_STORAGE)).filter((folder) => folder.endsWith('-containers'))
  return folders.flatMap((folder) => {
    const lists = ['containers.json', 'volatile-containers.json'].map((list) => readJson(join(folder, list)))
    return lists.flatMap(itemsOf).flatMap((container) => podmanName(folder, fieldsOf(container)))
  })
}

function podmanName(folder: string, { id, names }: JsonObject): Entry[] {
  if (typeof id !== 'string' || !/^[0-9a-f]+$/.test(id)) return []
  const { linux } = fieldsOf(readJson(join(folder, id, 'userdata/config.json')))
  const namespaces = itemsOf(fieldsOf(linux).namespaces).map(fieldsOf)
  return entry(namespaces.find(({ type }) => type === 'network')?.path, itemsOf(names)[0])
}

function entry(key: unknown, name: unknown): Entry[] {
  return typeof key === 'string' && key !== '' && isPodName(name) ? [[key, name]] : []
}

function pathsIn(folder: string): string[] {
  return (orNull(() => namesIn(folder)) ?? []).map((name) => join(folder, name))
}

function readJson(file: string): unknown {
  return orNull(() => JSON.parse(readRegularFile(file, 'runtimeFile')))
}

function fieldsOf(value: unknown): JsonObject {
  return isJsonObject(value) ? value : {}
}

function itemsOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : []
}
