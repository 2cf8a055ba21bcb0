// The browser runs this service worker for each push message, also while the page is closed.
self.addEventListener("push", event => {
  const { text, tag } = event.data.json();
  event.waitUntil(self.registration.showNotification(text, { tag })); // a repeat with the same tag replaces the first
});
