import addMail from "./add-mail.cjs";
import options from "./options.cjs";

await addMail({ name: "own-thread", data: options });
