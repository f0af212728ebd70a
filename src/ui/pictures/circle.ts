/** A point on a circle around the origin. @param turn 0…1, clockwise from the top */
export function onCircle(turn: number, radius: number): readonly [x: number, y: number] {
  const angle = 2 * Math.PI * turn;
  return [Math.round(100 * radius * Math.sin(angle)) / 100, Math.round(-100 * radius * Math.cos(angle)) / 100];
}
