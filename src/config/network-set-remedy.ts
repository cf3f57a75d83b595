// Advice that needs another value in the network config, with the command that sets it.
import { type Command, type Remedy, sh, step, steps } from '../base/remedy.ts'

/**
 * The command serves only etcd, and most places that give advice do not know the store. An assignment with a placeholder
 * is a command, such as sh`Backend.Port=${placeholder('PORT')}`.
 */
export function withNetworkSet(remedy: Remedy, ...assignments: readonly (string | Command)[]): Remedy {
  return steps(
    remedy,
    step(
      'If the store is etcd, this command changes the config. In a network of init, run it on the first host.',
      sh`flannelette network set ${assignments}`,
    ),
  )
}

/** As {@link withNetworkSet}, but without the command on a node of flanneld, whose store it would not find. */
export function configRemedy(node: { readonly runsFlanneld?: boolean }, remedy: Remedy, assignment: string): Remedy {
  return node.runsFlanneld ? remedy : withNetworkSet(remedy, assignment)
}
