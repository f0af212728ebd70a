CREATE TABLE outbox (
  position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  -- The dedupe id. A position would repeat in another database, or after a restore.
  id uuid NOT NULL DEFAULT gen_random_uuid(),
  queue text NOT NULL,
  group_key text,
  data json NOT NULL,
  -- Why the cluster refused the message. Set it to NULL to try again.
  error text
);

CREATE TABLE orders (id bigint PRIMARY KEY, customer text NOT NULL);
