import { mkdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { orElse } from '../../core/model/or-else.ts'
import { exists, namesIn, readIfThere, under, writeWhole } from './rooted-files.ts'

const inImage = '/usr/lib/muster/airgap'
const forK3s = '/var/lib/rancher/k3s/agent/images'

/**
 * Links this image's container images to where k3s looks, and removes another image's links and a rollout's copies.
 * Call it after anything that may mount a disk there.
 */
export function linkAirgapImages(root: string): void {
  const [wanted, present] = [namesIn(root, inImage), namesIn(root, forK3s)]
  const directory = under(root, forK3s)
  for (const name of present.filter((each) => !wanted.includes(each))) {
    const link = `${directory}/${name}`
    if (name.startsWith('muster-staged-') || orElse(() => readlinkSync(link), '').startsWith(`${inImage}/`))
      rmSync(link)
  }
  for (const name of wanted.filter((each) => !present.includes(each))) {
    mkdirSync(directory, { recursive: true, mode: 0o755 })
    symlinkSync(`${inImage}/${name}`, `${directory}/${name}`)
  }
}

/**
 * Lets k3s skip the archives that it has imported before. The import also repairs what containerd has lost, and k3s compares
 * only sizes and times. So its list counts only under the same OS image, and after an orderly shutdown: only then has
 * muster-early.service synced the disk and renamed the list to `.cache.kept`.
 */
export function prepareImportCache(root: string, imageId: string): void {
  if (namesIn(root, inImage).length === 0) return
  const kept = readIfThere(root, `${forK3s}/.cache.kept`) ?? ''
  const isValid =
    readIfThere(root, `${forK3s}/.cache.image`) === imageId &&
    exists(root, '/var/lib/rancher/k3s/agent/containerd') &&
    // A k3s that does not list the images cannot pin them against garbage collection without importing them.
    kept.includes('"images"')
  rmSync(under(root, `${forK3s}/.cache.kept`), { force: true })
  writeWhole(root, `${forK3s}/.cache.json`, isValid ? kept : '', { mode: 0o644 })
  writeWhole(root, `${forK3s}/.cache.image`, imageId, { mode: 0o644 })
}
