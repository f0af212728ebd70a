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
    last.heapIndex = index;
    this.elements[index] = last;
    this.update(last);
  }

  /** Restores the order after the element's key has changed. */
  update(element: Element): void {
    assert(this.elements[element.heapIndex] === element, "cannot update an element that is not in this heap");
    this.rise(element);
    this.sink(element);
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

  private sink(element: Element): void {
    let index = element.heapIndex;
    for (;;) {
      let childIndex = 2 * index + 1;
      let child = this.elements[childIndex];
      if (child === undefined) break;
      const right = this.elements[childIndex + 1];
      if (right !== undefined && this.before(right, child)) {
        child = right;
        childIndex += 1;
      }
      if (!this.before(child, element)) break;
      this.place(child, index);
      index = childIndex;
    }
    this.place(element, index);
  }

  private place(element: Element, index: number): void {
    element.heapIndex = index;
    this.elements[index] = element;
  }
}
