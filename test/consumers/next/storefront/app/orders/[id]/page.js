// A dynamic page whose URL is new at each visit.
import { dynamic, frame, Parts } from "../../../parts.js";

export default function Page({ params }) {
  return <Parts params={params} loads={[dynamic(frame)]} />;
}
