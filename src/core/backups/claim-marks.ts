import type { ClaimMarks } from '../model/volumes.ts'

const keptAnnotation =
  /^(meta\.helm\.sh\/release-name(space)?|helm\.sh\/resource-policy|argocd\.argoproj\.io\/(tracking-id|sync-options)|muster\/backup-(interval|pause|reread))$/
/** Every catalog has them, and so has the list of all volumes. */
const lengthMax = 4_096

/** What a backup keeps of a claim. It is not encrypted, so hooks and unknown annotations, which may hold secrets, stay out. */
export function marksOf({ labels = {}, annotations = {} }: ClaimMarks): ClaimMarks {
  // Without its dump, an unpaused backup would be torn.
  const lacksHook = (key: string): boolean =>
    key === 'muster/backup-pause' && 'muster/backup-pre' in annotations
  return {
    ...fitting('labels', Object.entries(labels)),
    ...fitting(
      'annotations',
      Object.entries(annotations).filter(([key]) => keptAnnotation.test(key) && !lacksHook(key)),
    ),
  }
}

function fitting(name: keyof ClaimMarks, entries: readonly (readonly [string, string])[]): ClaimMarks {
  return entries.length > 0 && JSON.stringify(entries).length <= lengthMax
    ? { [name]: Object.fromEntries(entries) }
    : {}
}
