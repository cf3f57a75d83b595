// The keeper of a member: it gives the member the host's new address and the trust of the store. On the first host it also
// serves the other members, and the logins of the hosts. The daemon cannot do this, because its sandbox keeps it from the files
// of the store, and from restarting etcd.
//
// Each step compares what is with what should be, so the keeper may be killed anywhere.
//
// A member that has moved can vote once its certificate has the new address, because it opens its own connections to the
// others. So the first host signs a new certificate for itself, and then tells the cluster its new URL.
import type { Etcd3 } from 'etcd3'
import { inOneLine } from '../../base/errors.ts'
import { reconcile } from '../../base/reconciler.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { TRUST_KEY } from '../../model/state/store-members.ts'
import { upgradeStore } from '../admission/register.ts'
import { reconcileRegister } from '../admission/steps.ts'
import { hasStore, httpsUrl, readStoreRecord, storePaths, writePrivateFile, writeStoreRecord } from '../etcd/layout.ts'
import { memberConfig, peerUrl, readMemberConfig } from '../etcd/member-config.ts'
import { publishMembers, readMembers } from '../etcd/member-keys.ts'
import { certifyMember, hasName } from '../logins/certificates.ts'
import { keyIdOf, memberOptions, readMemberCertificate } from '../logins/member-login.ts'
import { asRoot, rootOptions } from '../logins/root-login.ts'
import { hasSharedCertificate, SHARED_LOGIN } from '../logins/shared-login.ts'
import { requireRevocationFile } from '../logins/trust.ts'
import type { SetupTools } from '../setup-tools.ts'
import { applyTrust } from './apply-trust.ts'
import { requestCertificate, signRequests } from './certificate-requests.ts'
import { actAsFirstMember } from './first-member.ts'
import { noteLastHolders } from './last-holders.ts'
import { repairLoginsAt } from './login-repair.ts'
import { recordMemberHost, refuseClone } from './member-host.ts'
import { listedMember, responds, updatePeerUrl } from './membership.ts'

export interface KeeperHost extends SetupTools {
  readonly directory: string
  /** Resolves with the address that the member should have, given its present one. */
  readonly wantedAddress: (present: string) => Promise<string>
  /** Returns the options of the host's node, with the endpoints of all members that it knows. */
  readonly nodeEtcd: () => EtcdOptions
  /** Runs `work` while no command changes the host. @throws if one does */
  readonly exclusively: (work: () => Promise<void>) => Promise<void>
  readonly restartEtcd: () => Promise<void>
  readonly log: (sentence: string) => void
  readonly signal: AbortSignal
}

const ADDRESS_CHECK_MS = 2000
const MEMBER_CHECK_MS = 5000
const RECONNECT_MS = 1000
/** The longest time between two rounds without a change in the store, and so the delay of a token's revocation. */
const LOGIN_CHECK_MS = 5000
/** The shortest. */
const LOGIN_REST_MS = 50

/** Runs until the signal. It logs a failure once, and tries again. */
export async function keepMember(host: KeeperHost): Promise<void> {
  const keeper = new Keeper(host)
  await Promise.all([
    repeat(host, ADDRESS_CHECK_MS, 'cannot bring the address of the store up to date', () => keeper.followAddress()),
    repeat(host, MEMBER_CHECK_MS, 'cannot serve the members of the store', () => keeper.serveMembers()),
    repeat(host, RECONNECT_MS, 'cannot keep the logins up to date', () => keeper.keepLogins()),
  ])
}

function repeat({ clock, signal, log }: KeeperHost, intervalMs: number, failure: string, step: () => Promise<void>) {
  let lastFailure = ''
  let failures = 0
  const check = async () => {
    try {
      await step()
      failures = 0
      lastFailure = ''
    } catch (error) {
      // The first failure is usual: etcd has only just been started.
      failures++
      const sentence = `${failure}: ${inOneLine(error)}`
      if (failures > 1 && sentence !== lastFailure && !signal.aborted) {
        log(sentence)
        lastFailure = sentence
      }
    }
    return 'in-sync' as const
  }
  return reconcile({ clock, signal, intervalMs, check })
}

class Keeper {
  readonly #host: KeeperHost
  /** The address that the store is known to list for this member. */
  #announced: string | null = null
  /** The address with which this keeper has last started etcd. */
  #started: string | null = null
  /** The IDs of the members whose logins this keeper has checked. */
  readonly #checked = new Set<string>()

  constructor(host: KeeperHost) {
    this.#host = host
  }

  async followAddress(): Promise<void> {
    const { directory, wantedAddress } = this.#host
    const present = readMemberConfig(directory).address
    const address = await wantedAddress(present)
    if (address !== present) await refuseClone(directory)
    if (address !== present) await this.#configure(address)
    if (address !== present) this.#host.log(`gave the store the address ${address} in place of ${present}`)
    if (this.#announced !== address) await this.#announce(address)
  }

  /** Stays connected, because each login is a write to the disks of all members. */
  async serveMembers(): Promise<void> {
    const { directory, clock, signal, log } = this.#host
    if (!hasStore(directory)) return
    await asRoot(rootOptions(directory), async (etcd) => {
      await upgradeStore(directory)
      const check = async () => {
        await actAsFirstMember(etcd, directory)
        for (const address of await signRequests(etcd, directory)) log(`signed a member's certificate for ${address}`)
        await noteLastHolders(etcd)
        await this.#checkLogins(etcd)
        return 'in-sync' as const
      }
      await reconcile({ clock, signal, intervalMs: MEMBER_CHECK_MS, check })
    })
  }

  /** Runs a round after each change that concerns this member, until its connection ends. */
  async keepLogins(): Promise<void> {
    const { directory, clock, transport, signal, log } = this.#host
    const isFirst = hasStore(directory)
    // This keeper logs in with the node's certificate, so a new trust would lock it out halfway through a restart.
    if (!isFirst && hasSharedCertificate())
      throw new Error(`this host still has ${SHARED_LOGIN}; run flannelette doctor`)
    // A first host that was replaced must not serve the store of its successor.
    const login = () => (isFirst ? rootOptions(directory) : this.#login())
    const range = isFirst ? keysUnder('/') : { from: TRUST_KEY, to: null }
    await transport.withCalls(login(), async (calls) => {
      let hasEnded = false
      let onChange = (): void => {}
      const stream = await calls.watch(range, 0, {
        onMessage: () => onChange(),
        onEnd: () => {
          hasEnded = true
          onChange()
        },
      })
      const round = async () => {
        if (await applyTrust({ ...this.#host, login }, calls)) {
          log('restarted etcd, because the certificates that it trusts have changed')
          return 'done'
        }
        if (isFirst) await reconcileRegister({ directory, calls, secrets: readStoreRecord(directory) }, log)
        return 'in-sync'
      }
      // If the watch could not be opened, this round fails with the cause.
      if ((await round()) === 'done') return
      await reconcile({
        clock,
        signal,
        intervalMs: LOGIN_CHECK_MS,
        restMs: LOGIN_REST_MS,
        check: async () => (hasEnded ? 'done' : round()),
        watch: (kick) => {
          onChange = kick
          return { stop: () => stream.cancel() }
        },
      })
    })
  }

  /** Checks each member once, as soon as it serves clients. */
  async #checkLogins(etcd: Etcd3): Promise<void> {
    const { directory, log } = this.#host
    for (const { id, url, isFirst, isLearner } of await readMembers(etcd)) {
      if (isLearner || this.#checked.has(id)) continue
      const endpoint = isFirst ? rootOptions(directory).endpoints[0]! : url
      if (!(await responds(rootOptions(directory), [endpoint]))) continue
      await repairLoginsAt(endpoint, directory, log)
      this.#checked.add(id)
    }
  }

  /** The configuration is written last: until then the next round begins again. */
  async #configure(address: string): Promise<void> {
    const { directory, exclusively } = this.#host
    const isFirst = hasStore(directory)
    if (!isFirst && !hasName(readMemberCertificate(directory), address)) {
      await requestCertificate(directory, this.#login(), address, this.#host)
    }
    await exclusively(async () => {
      if (isFirst) {
        await certifyMember(directory, directory, [address])
        writeStoreRecord(directory, { ...readStoreRecord(directory), address })
      }
      await requireRevocationFile(directory)
      writePrivateFile(storePaths(directory).config, memberConfig({ ...readMemberConfig(directory), address }))
      await this.#restart(address)
    })
  }

  /** Tells the other members and the nodes the address. */
  async #announce(address: string): Promise<void> {
    const { directory, exclusively, transport } = this.#host
    const { port } = readMemberConfig(directory)
    const keyId = keyIdOf(readMemberCertificate(directory))
    const listed = await transport.withEtcd(this.#login(), async (etcd) => {
      const own = (await readMembers(etcd)).find((member) => member.keyId === keyId)
      if (own === undefined) return undefined
      await refuseClone(directory, { listedAddress: own.address })
      recordMemberHost(directory)
      await updatePeerUrl(etcd, own.id, peerUrl({ address, port }))
      await publishMembers(etcd)
      return listedMember(etcd, own.id)
    })
    // The first host has yet to publish this member.
    if (listed === undefined) return
    // A repeated `init` has written the configuration under a running etcd.
    const isStale = listed.clientURLs.some((url) => url !== httpsUrl(address, port))
    if (isStale && this.#started !== address) await exclusively(() => this.#restart(address))
    this.#announced = address
  }

  async #restart(address: string): Promise<void> {
    await this.#host.restartEtcd()
    this.#started = address
  }

  /** A member that has moved may get no data until another member has its address. */
  #login(): EtcdOptions {
    const { directory, nodeEtcd } = this.#host
    const node = nodeEtcd()
    if (!hasStore(directory)) return memberOptions(directory, node)
    const root = rootOptions(directory)
    return { ...root, endpoints: [...new Set([...root.endpoints, ...node.endpoints])] }
  }
}
