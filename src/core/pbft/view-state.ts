import type { Chosen, NewView } from "./types.ts";

/** A replica's view and the progress of its view change. */
export class ViewState {
  /** The current view, or the target of a view change. Never decreases. */
  view = 0;
  /** The replica has requested `view` and does not vote until it starts. */
  isChanging = false;
  /** The last view entered. Invariant: ≤ view, and equal unless changing. */
  entered = 0;
  /** The message that started the view `entered`; undefined in view 0. */
  newView: NewView | undefined;
  private readonly chosen = new Map<number, Chosen>();
  private lastChosen = 0;

  get isActive(): boolean {
    return !this.isChanging;
  }

  leaveFor(view: number): void {
    this.view = view;
    this.isChanging = true;
  }

  enter(newView: NewView): void {
    this.view = newView.view;
    this.entered = newView.view;
    this.isChanging = false;
    this.newView = newView;
    this.chosen.clear();
    for (const each of newView.chosen) this.chosen.set(each.batch, each);
    this.lastChosen = newView.chosen.at(-1)?.batch ?? 0;
  }

  /** The pre-prepare that the new-view message contains for this batch number, if any. */
  chosenAt(batch: number): Chosen | undefined {
    return this.chosen.get(batch);
  }

  /** Whether the primary may propose at this batch number: it must be above all numbers in the new-view message. */
  isFree(batch: number): boolean {
    return batch > this.lastChosen;
  }
}
