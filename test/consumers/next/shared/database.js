/** The test serves the database. Each reply has the product's version and the number of the query. */
export async function readProduct(id, options) {
  const reply = await fetch(`${process.env.DATABASE}/${id}`, options);
  if (!reply.ok) throw new Error(`The database answered ${reply.status}.`);
  return reply.json();
}

export function Product({ version, query, text }) {
  return (
    <main>
      <h1>{`version ${version} of query ${query}`}</h1>
      {text}
    </main>
  );
}
