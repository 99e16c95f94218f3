"""The site's URL patterns."""

from django.contrib.auth.views import LoginView, LogoutView
from django.urls import path

from reading import views

urlpatterns = [
    path("", views.home, name="home"),
    path("login/", LoginView.as_view(), name="login"),
    path("logout/", LogoutView.as_view(), name="logout"),
    path("authors/<int:author>/", views.follow, name="follow"),
    path("<slug:slug>/<int:number>/", views.chapter, name="chapter"),
]
