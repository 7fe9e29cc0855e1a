import { isOperatorRequest } from '../../../core/model/crypto.ts'
import { checkImage } from '../../../api/check-image.ts'
import type { Pack } from '../../../apps/pack.ts'
import { refused } from '../../../apps/release.ts'
import { rolloutSettingsOf, withStickImage } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { PrepareWork, Releases } from '../../../core/ports.ts'
import { presentRollout } from '../../api/present-rollout.ts'
import { decodeSigned } from '../../api/read-request.ts'
import { acceptedOrThrow, notYet } from '../../api/respond.ts'
import type { Uses } from '../../runtime/feature.ts'

export type ImageStager = (releases: Releases, work: PrepareWork) => Promise<void>

interface StickImageInit extends Uses<
  'agent' | 'view' | 'token' | 'time' | 'crypto' | 'signal' | 'installations'
> {
  readonly stageImage: ImageStager
}

/** Does with a stick's OS image and signed request what `muster rollout start` does from a laptop. */
export async function upgradeFromStick(
  init: StickImageInit,
  { head, read }: Pack,
  onProgress: (title: string, share: number) => void,
): Promise<string> {
  const { agent, view, token, time, crypto, signal } = init
  const signed = decodeSigned(head.image!.signed)
  const { statement: request } = signed
  if (request.kind !== 'rollout' || request.image === null) throw refused('it names no OS image')
  const { image } = request
  const title = `OS image ${image.version}`
  /** Throws unless the request applies now. */
  const isNeeded = (): boolean => {
    const current = presentRollout(view(), token.operatorKey, time.wallMs() / 1_000)
    if (request.networkId !== current.networkId) throw refused(`${title} was made for another site`)
    if (current.generation < 0) notYet('There is no cluster yet.')
    if (!isOperatorRequest({ operators: current.operators, crypto }, 'muster/order/1', request, signed))
      throw refused(`no operator key of this site has signed ${title}`)
    if (current.image?.id === image.id) return false
    if (request.serial <= current.serial) throw refused(`the site has a newer rollout than that of ${title}`)
    // A request repeats all settings, and must not undo what changed after they were read.
    const isSame =
      request.clusterId === current.clusterId &&
      request.epoch === current.epoch &&
      sameData(withStickImage(current, image), rolloutSettingsOf(request))
    if (!isSame) throw refused(`the site's rollout settings changed after they were read for ${title}`)
    if (init.installations === undefined) throw refused('this node does not run the muster OS')
    checkImage({ ...head.image!, release: image }, current, request.without)
    return true
  }
  if (!isNeeded()) return `the site already has ${title}`
  await init.stageImage(
    { image, config: null },
    { fetch: read, signal, onProgress: (share) => onProgress(title, share) },
  )
  if (isNeeded()) acceptedOrThrow(await agent.request({ kind: 'order', signed, tickets: [] }, () => true))
  return `the site has accepted ${title}`
}
