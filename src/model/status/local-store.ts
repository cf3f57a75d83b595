// What the log and `status` say of a store in a directory, where a node waits in vain for nodes of other machines.

/** Returns the sentence for a store's name; `null` for a store that machines share. */
export function localStoreNote(storeName: string): string | null {
  if (!storeName.startsWith('file:')) return null
  return 'a file store works on one machine only; for several machines, use --etcd-endpoints or --kube-subnet-mgr'
}
