import { assert } from "./assert.ts";

/** An element of a {@link Heap}. It can be in at most one heap. */
export interface HeapElement {
  /** The element's position, or −1 outside a heap. Written only by the heap. */
  heapIndex: number;
}

/**
 * A binary heap whose elements store their position, so any element can be removed or reordered in O(log n).
 *
 * `before` must be a strict total order. Tied elements would be popped in an order that depends on history.
 */
export class Heap<Element extends HeapElement> {
  private readonly elements: Element[] = [];

  constructor(private readonly before: (a: Element, b: Element) => boolean) {}

  get size(): number {
    return this.elements.length;
  }

  peek(): Element | undefined {
    return this.elements[0];
  }

  /** Yields the minimum first and the rest in unspecified order. The heap must not change during iteration. */
  values(): Iterable<Element> {
    return this.elements;
  }

  push(element: Element): void {
    assert(element.heapIndex === -1, "element is already in a heap");
    element.heapIndex = this.elements.length;
    this.elements.push(element);
    this.rise(element);
  }

  pop(): Element | undefined {
    const first = this.elements[0];
    if (first !== undefined) this.remove(first);
    return first;
  }

  remove(element: Element): void {
    const index = element.heapIndex;
    assert(this.elements[index] === element, "cannot remove an element that is not in this heap");
    const last = this.elements.pop();
    element.heapIndex = -1;
    if (last === undefined || last === element) return;
    last.heapIndex = this.sinkGap(index);
    this.rise(last);
  }

  /** Restores the order after the element's key has changed. */
  update(element: Element): void {
    assert(this.elements[element.heapIndex] === element, "cannot update an element that is not in this heap");
    element.heapIndex = this.sinkGap(element.heapIndex);
    this.rise(element);
  }

  private rise(element: Element): void {
    let index = element.heapIndex;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = this.elements[parentIndex];
      if (parent === undefined || !this.before(element, parent)) break;
      this.place(parent, index);
      index = parentIndex;
    }
    this.place(element, index);
  }

  /**
   * Moves a gap down to a leaf, and returns that position. The element that fills the gap usually belongs near the
   * bottom, so rising from there takes about half the comparisons of sinking from the top.
   */
  private sinkGap(from: number): number {
    const { elements } = this;
    let index = from;
    for (let left = 2 * index + 1; left < elements.length; left = 2 * index + 1) {
      const isRight =
        left + 1 < elements.length && this.before(elements[left + 1] as Element, elements[left] as Element);
      const child = isRight ? left + 1 : left;
      this.place(elements[child] as Element, index);
      index = child;
    }
    return index;
  }

  private place(element: Element, index: number): void {
    element.heapIndex = index;
    this.elements[index] = element;
  }
}
