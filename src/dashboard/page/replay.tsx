import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { SiteView } from '../../site-view/view.ts'
import type { Replay } from '../messages.ts'
import { readFrame } from './connection.ts'
import { Icon } from './parts.tsx'

const frameMs = 200

/** The time slider of a simulated run. It reports the view of the frame that it points to. */
export function Slider(props: { readonly replay: Replay; readonly onView: (view: SiteView) => void }): VNode {
  const { frames, marks } = props.replay
  const last = frames.length - 1
  const [index, setIndex] = useState(0)
  const [isPlaying, setPlaying] = useState(false)
  useEffect(() => {
    const replaced = new AbortController()
    // The page reports a lost connection by other means.
    readFrame(index, replaced.signal).then(props.onView, () => undefined)
    return () => replaced.abort()
  }, [index])
  useEffect(() => {
    if (index === last) setPlaying(false)
    const timer = isPlaying ? setTimeout(() => setIndex(Math.min(index + 1, last)), frameMs) : undefined
    return () => clearTimeout(timer)
  }, [index, isPlaying])
  const atMs = frames[index]?.atMs ?? 0
  const endMs = frames[last]?.atMs ?? 1
  const mark = marks.findLast((one) => one.atMs <= atMs)
  const toggle = (): void => {
    if (index === last) setIndex(0)
    setPlaying(!isPlaying)
  }
  return (
    <section class="card replay" aria-label="Simulated time">
      <button class="button primary" aria-label={isPlaying ? 'Pause' : 'Play'} onClick={toggle}>
        <Icon name={isPlaying ? 'pause' : 'play'} />
      </button>
      <div class="track">
        <div class="tones" aria-hidden="true">
          {frames.map((frame) => (
            <i key={frame.atMs} class={frame.tone} />
          ))}
          {marks.map((one) => (
            <b style={{ left: `${(100 * one.atMs) / endMs}%` }} />
          ))}
        </div>
        <input
          type="range"
          aria-label="Time"
          aria-valuetext={clock(atMs)}
          min={0}
          max={last}
          value={index}
          onInput={(event) => setIndex(event.currentTarget.valueAsNumber)}
        />
      </div>
      <b class="number">
        {clock(atMs)} <span class="faint">/ {clock(endMs)}</span>
      </b>
      <small>{mark === undefined ? 'No fault yet' : `${clock(mark.atMs)} ${mark.text}`}</small>
    </section>
  )
}

function clock(ms: number): string {
  const seconds = Math.round(ms / 1_000)
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
}
