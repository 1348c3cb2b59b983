// Leads a link to 127.0.0.1 or localhost on to the private address that has the login. Only a
// browser that has logged in knows that address, and its storage is separate for each port.

/** @param {{ hostname: string }} address */
const isPrivate = ({ hostname }) => hostname.endsWith(".localhost");

const onward = document.querySelector("#onward");
if (onward instanceof HTMLAnchorElement) {
  if (isPrivate(onward)) localStorage.setItem("private-address", onward.origin);
} else if (!document.querySelector(".refusal")) {
  const origin = localStorage.getItem("private-address");
  if (origin) location.replace(origin + location.pathname + location.search + location.hash);
}
