import { mkdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { orElse } from '../../core/model/or-else.ts'
import { namesIn, under } from './rooted-files.ts'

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
