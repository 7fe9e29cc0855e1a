import { type ComponentChildren, createContext, type VNode } from 'preact'
import { useContext, useState } from 'preact/hooks'
import { agoText, percentText, type Tone } from '../../site-view/view.ts'
import type { Action } from '../messages.ts'

/** What every part of a site's page may need. */
export interface Surroundings {
  readonly site: string
  readonly canSign: boolean
  /** Time since the view arrived. */
  readonly elapsedMs: number
  readonly act: (action: Action) => Promise<void>
  readonly select: (nodeId: string) => void
}

export const Around = createContext<Surroundings>(undefined as never)

const drawings = {
  server: 'M4 4.5h16v6H4zM4 13.5h16v6H4zM7.5 7.5h.01M7.5 16.5h.01',
  worker: 'M12 3.5l7.5 4.2v8.6L12 20.5l-7.5-4.2V7.7zM4.8 7.9 12 12l7.2-4.1M12 12v8.3',
  witness: 'M3 12s3.2-6 9-6 9 6 9 6-3.2 6-9 6-9-6-9-6zM12 9.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5z',
  machine: 'M4 5.5h16v10H4zM9 19.5h6M12 15.5v4',
  good: 'M6 12.5l4 4 8-9',
  busy: 'M12 5a7 7 0 1 1-7 7',
  warn: 'M12 5.5v8M12 18.5h.01',
  bad: 'M7.5 7.5l9 9M16.5 7.5l-9 9',
  unknown: 'M9 9.5a3 3 0 1 1 4.5 2.6c-1 .6-1.5 1.1-1.5 2M12 17.5h.01',
  close: 'M6 6l12 12M18 6 6 18',
  play: 'M8 5.5v13l10.5-6.5z',
  pause: 'M8.5 6v12M15.5 6v12',
  key: 'M8 11.5a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM11 12.5 19 4.5M16 7.5l3 3',
} as const

export function Icon({ name }: { readonly name: keyof typeof drawings }): VNode {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={drawings[name]} />
    </svg>
  )
}

export function RoleIcon({ role }: { readonly role: string }): VNode {
  return <Icon name={role === 'server' || role === 'worker' || role === 'witness' ? role : 'machine'} />
}

/** A tone as a colour and a shape, for readers who cannot tell the colours apart. */
export function Mark({ tone }: { readonly tone: Tone }): VNode {
  return (
    <span class={`mark ${tone}`}>
      <Icon name={tone} />
    </span>
  )
}

export function Badge({
  tone,
  children,
}: {
  readonly tone: Tone
  readonly children: ComponentChildren
}): VNode {
  return <span class={`badge ${tone}`}>{children}</span>
}

export function Card(props: {
  readonly title: string
  readonly aside?: ComponentChildren
  readonly children: ComponentChildren
}): VNode {
  return (
    <section class="card" aria-label={props.title}>
      <header>
        <h2>{props.title}</h2>
        {props.aside}
      </header>
      {props.children}
    </section>
  )
}

export function Empty({ children }: { readonly children: ComponentChildren }): VNode {
  return <p class="empty">{children}</p>
}

export function Ago({ ms }: { readonly ms: number | null }): VNode {
  const { elapsedMs } = useContext(Around)
  return <span class="ago">{ms === null ? '–' : agoText(ms + elapsedMs)}</span>
}

export function Meter({ share }: { readonly share: number | null }): VNode {
  if (share === null) return <span class="faint">–</span>
  return (
    <span class={`meter ${share >= 0.9 ? 'warn' : 'unknown'}`}>
      <i>
        <i style={{ width: percentText(Math.min(share, 1)) }} />
      </i>
      {percentText(share)}
    </span>
  )
}

/** Sends an action, and ignores clicks until it has ended. It is never `disabled`, which would drop the focus. */
export function ActionButton(props: {
  readonly action: Action
  readonly look?: 'primary' | 'danger'
  /** For screen readers, if several buttons have the same text. */
  readonly label?: string
  readonly children: ComponentChildren
}): VNode {
  const { act } = useContext(Around)
  const [isBusy, setBusy] = useState(false)
  const send = (): void => {
    if (isBusy) return
    setBusy(true)
    void act(props.action).finally(() => setBusy(false))
  }
  return (
    <button
      class={`button ${props.look ?? ''}`}
      aria-label={props.label}
      aria-disabled={isBusy}
      onClick={send}
    >
      {props.children}
    </button>
  )
}

export function Search(props: {
  readonly label: string
  readonly value: string
  readonly onChange: (value: string) => void
}): VNode {
  return (
    <input
      type="search"
      aria-label={props.label}
      placeholder={props.label}
      value={props.value}
      onInput={(event) => props.onChange(event.currentTarget.value)}
    />
  )
}

export function matches(search: string, ...texts: readonly string[]): boolean {
  return texts.join(' ').toLowerCase().includes(search.trim().toLowerCase())
}
