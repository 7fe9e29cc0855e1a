import type { EventsFeature } from '../features/events/index.ts'
import { keyText } from '../features/events/requests.ts'

/** Records a verified request that does not go through the plan. `wish` completes "signed a request to". */
export type Audit = (request: {
  readonly kind: 'app' | 'volume'
  readonly wish: string
  /** Both in hex. */
  readonly signer: string
  readonly signature: string
}) => void

export function auditIn(events: EventsFeature): Audit {
  return ({ kind, wish, signer, signature }) =>
    events.record((recorder) =>
      recorder.record({
        code: 'RequestReceived',
        text: `${keyText(signer)} signed a request to ${wish}.`,
        key: signature.slice(0, 16),
        fields: { signer, request: kind },
      }),
    )
}
