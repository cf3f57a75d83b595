// Tells two machines apart, by what `readMachineId` has found on each. A machine is its ID, followed by a word for each of its
// network cards. Records store the cards in a field of their own, because a peer that knows no cards compares the ID as a whole.

const SEPARATOR = '+'

/** The fields of a record. */
interface StoredMachine {
  readonly Machine?: string | undefined
  readonly Cards?: readonly string[] | undefined
}

/** Joins the two fields of a record; `null` without an ID. */
export function machineOf(id: unknown, cards: unknown): string | null {
  if (typeof id !== 'string') return null
  const words = Array.isArray(cards) ? cards.filter((card) => typeof card === 'string') : []
  return [id, ...words].join(SEPARATOR)
}

export function storedMachine(machine: string | null | undefined): StoredMachine {
  const [id, ...cards] = machine?.split(SEPARATOR) ?? []
  return { Machine: id, Cards: cards.length === 0 ? undefined : cards }
}

/** Returns true only if both machines are known. One card in common is enough, because a machine may gain or lose a card. */
export function areOtherMachines(a: string | null | undefined, b: string | null | undefined): boolean {
  const [one, other] = [storedMachine(a), storedMachine(b)]
  if (one.Machine === undefined || other.Machine === undefined) return false
  if (one.Machine !== other.Machine) return true
  if (one.Cards === undefined || other.Cards === undefined) return false
  return !one.Cards.some((card) => other.Cards?.includes(card))
}
