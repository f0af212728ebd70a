/** An element that carries its own links: no node object, and removal in O(1). */
export interface Linked<Element> {
  /** Only the list writes `previous` and `next`. */
  previous: Element | undefined;
  next: Element | undefined;
}

/**
 * An intrusive doubly linked list. An element can be in at most one list.
 *
 * A `Map` also offers order and removal, but repeatedly taking its first element scans the tombstones of earlier ones.
 */
export class LinkedList<Element extends Linked<Element>> {
  first: Element | undefined;
  last: Element | undefined;
  size = 0;

  push(element: Element): void {
    element.previous = this.last;
    element.next = undefined;
    if (this.last === undefined) this.first = element;
    else this.last.next = element;
    this.last = element;
    this.size += 1;
  }

  unshift(element: Element): void {
    element.previous = undefined;
    element.next = this.first;
    if (this.first === undefined) this.last = element;
    else this.first.previous = element;
    this.first = element;
    this.size += 1;
  }

  /** Inserts the element before `next`, which must be in this list. */
  insertBefore(element: Element, next: Element): void {
    element.previous = next.previous;
    element.next = next;
    if (next.previous === undefined) this.first = element;
    else next.previous.next = element;
    next.previous = element;
    this.size += 1;
  }

  /** The element must be in this list. */
  remove(element: Element): void {
    if (element.previous === undefined) this.first = element.next;
    else element.previous.next = element.next;
    if (element.next === undefined) this.last = element.previous;
    else element.next.previous = element.previous;
    element.previous = undefined;
    element.next = undefined;
    this.size -= 1;
  }
}
