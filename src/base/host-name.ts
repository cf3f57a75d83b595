// The form of the name that a node publishes for its host.
import { INPUT_LIMITS } from './input-limits.ts'

/** Returns whether the text can be a host's name. An address cannot, so no name hides the address of another node. */
export function isHostName(text: string): boolean {
  return text.length <= INPUT_LIMITS.hostName.most && /^\w[\w.-]*$/.test(text) && !/^[\d.]+$/.test(text)
}
