// A stand-in for the clients of Docker and Podman, for tests and a benchmark that need many containers or many events. Its
// state is a directory, and a container is a sleeping process. test/long/package has the real engines.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { inNamespace } from '../../../src/host/command.ts'
import { type ContainerPlan, inspected } from './inspected.ts'

const CLIENT = `#!/bin/bash
cd "\${0%/*}"
[ "$1" != --host ] || shift 2
echo "$*" >>calls
[ "$1" != --version ] || exec echo 'engine version 26.1.5'
[ ! -e hangs ] || exec sleep 600
[ -e daemon ] || { echo 'Cannot connect to the Docker daemon' >&2; exit 1; }
case $1.$2 in
  version.*) echo '{"Version":"26.1.5"}' ;;
  ps.--all)
    if [[ $* == *--no-trunc* ]]; then find summaries -type f | sort | xargs -r cat 2>/dev/null || true
    else [[ $* == *--format* ]] || ls containers; fi ;;
  ps.*) cd containers; grep -sL '"Pid":0' * || true ;;
  events.*) exec tail --lines=+1 --follow --sleep-interval=0.2 --pid="$(<daemon)" events ;;
  container.inspect)
    for id in "\${@:3}"; do [ ! -e damaged-$id ] || { echo 'Error: layer not known' >&2; exit 125; }; done
    cd containers; echo "[$(cat "\${@:3}" | paste -s -d ,)]" ;;
  network.ls) [ ! -e network ] || echo flannelette ;;
  network.inspect) cat network ;;
  network.rm) rm network ;;
  network.create)
    subnet=172.18.0.0/16 labels=
    [[ ! $* =~ --subnet.([^ ]+) ]] || subnet=\${BASH_REMATCH[1]}
    [[ $* != *--label* ]] || labels='"flannelette":"true"'
    echo '[{"IPAM":{"Config":[{"Subnet":"'$subnet'"}]},"Labels":{'$labels'},"Options":{}}]' >network ;;
  *) exit 125 ;;
esac`

/** The real engines print about this much of each container. */
const PADDING = 'x'.repeat(8000)

const REPLAYED_EVENTS = 10

export interface StandInContainer {
  plan: ContainerPlan
  readonly id: string
  process: ChildProcess | null
}

export class StandInEngine {
  readonly containers = new Set<StandInContainer>()
  /** Holds the clients. */
  readonly directory: string
  /** False as for a Podman whose journal discards its events. */
  hasEvents = true
  /** Docker sends its events through a socket, and Podman's client reads them from the file. */
  readonly #server = createServer((_, response) => this.#subscribe(response)).unref()
  readonly #subscribers = new Set<ServerResponse>()
  #daemon: ChildProcess | null = null
  #serial = 0

  /** @param directory an empty one */
  constructor(directory: string) {
    this.directory = directory
    for (const folder of ['containers', 'summaries']) mkdirSync(`${directory}/${folder}`)
    for (const program of ['docker', 'podman']) writeFileSync(`${directory}/${program}`, CLIENT, { mode: 0o755 })
    this.#server.listen(`${directory}/socket`)
    this.startDaemon()
  }

  /** A line for the shell of a host with a /run of its own, which makes this engine its Docker. */
  get socketCommand(): string {
    return `ln -sf ${this.directory}/socket /run/docker.sock`
  }

  /** For the commands that should find this engine. */
  get pathVariable(): string {
    return `PATH=${this.directory}:${process.env.PATH}`
  }

  get isRunning(): boolean {
    return this.#daemon !== null
  }

  /** That of the network flannelette; `null` without one. */
  get subnet(): string | null {
    const path = `${this.directory}/network`
    return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8'))[0].IPAM.Config[0].Subnet : null
  }

  /** The arguments of each call of a client so far. */
  get calls(): string[] {
    const path = `${this.directory}/calls`
    return existsSync(path) ? readFileSync(path, 'utf8').trimEnd().split('\n') : []
  }

  /** From now on no call ends. */
  hang(): void {
    writeFileSync(`${this.directory}/hangs`, '')
  }

  /** As with Podman, `inspect` then prints nothing if its arguments include the container. */
  damage({ id }: StandInContainer): void {
    writeFileSync(`${this.directory}/damaged-${id}`, '')
  }

  startDaemon(): void {
    this.#daemon = sleeper()
    writeFileSync(`${this.directory}/events`, '')
    writeFileSync(`${this.directory}/daemon`, `${this.#daemon.pid}`)
  }

  /** The containers go on running, as with Docker's live-restore. */
  async stopDaemon(): Promise<void> {
    rmSync(`${this.directory}/daemon`, { force: true })
    const daemon = this.#daemon
    this.#daemon = null
    this.#server.closeAllConnections()
    await end(daemon)
  }

  run(plan: ContainerPlan, namespace?: string): StandInContainer {
    const id = (++this.#serial).toString(16).padStart(12, '0')
    const container = { plan: { createdAtMs: Date.now(), ...plan }, id, process: sleeper(namespace) }
    this.containers.add(container)
    this.change(container, {}, 'start')
    return container
  }

  start(container: StandInContainer, changes: Partial<ContainerPlan> = {}, namespace?: string): void {
    container.process ??= sleeper(namespace)
    this.change(container, changes, 'start')
  }

  change(container: StandInContainer, changes: Partial<ContainerPlan>, action = 'rename'): void {
    container.plan = { ...container.plan, ...changes }
    const fields = { ...inspected(container.plan, container.process?.pid ?? 0, container.id), Mounts: PADDING }
    const { name, health = 'no check' } = container.plan
    const summary = `${container.id}|${name}|flannelette|${container.process ? `Up 1 second (${health})` : 'Exited (0)'}`
    for (const [folder, text] of Object.entries({ containers: JSON.stringify(fields), summaries: summary })) {
      writeFileSync(`${this.directory}/new`, `${text}\n`)
      renameSync(`${this.directory}/new`, `${this.directory}/${folder}/${container.id}`)
    }
    this.announce(container, action)
  }

  async stop(container: StandInContainer): Promise<void> {
    await end(container.process)
    container.process = null
    this.change(container, {}, 'die')
  }

  async remove(container: StandInContainer): Promise<void> {
    await end(container.process)
    this.containers.delete(container)
    for (const folder of ['summaries', 'containers']) rmSync(`${this.directory}/${folder}/${container.id}`)
    this.announce(container, 'destroy')
  }

  async removeAll(): Promise<void> {
    await Promise.all([...this.containers].map((container) => this.remove(container)))
  }

  async close(): Promise<void> {
    this.#server.close()
    await Promise.all([this.stopDaemon(), ...[...this.containers].map((container) => end(container.process))])
  }

  announce({ id, plan }: StandInContainer, Action: string): void {
    if (!this.isRunning || !this.hasEvents) return
    const Attributes = { ...inspected(plan, 0).Config.Labels, name: plan.name }
    const line = `${JSON.stringify({ Type: 'container', Action, Actor: { ID: id, Attributes } })}\n`
    appendFileSync(`${this.directory}/events`, line)
    for (const subscriber of this.#subscribers) subscriber.write(line)
  }

  #subscribe(response: ServerResponse): void {
    if (!this.isRunning) return void response.destroy()
    this.#subscribers.add(response.on('close', () => this.#subscribers.delete(response)))
    // The engines replay the last second.
    response.write(readFileSync(`${this.directory}/events`, 'utf8').split('\n').slice(-REPLAYED_EVENTS).join('\n'))
  }
}

function sleeper(namespace?: string): ChildProcess {
  const [program, ...args] = inNamespace(namespace, ['sleep', 'infinity'])
  return spawn(program!, args, { stdio: 'ignore' })
}

async function end(child: ChildProcess | null): Promise<void> {
  if (child?.kill('SIGKILL')) await once(child, 'exit')
}
